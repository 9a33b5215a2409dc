// Package otlp sends traces and metrics to an OpenTelemetry collector, over OTLP/HTTP. The environment variables of
// OpenTelemetry configure the exporter
// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/). Without
// OTEL_EXPORTER_OTLP_ENDPOINT, nothing is sent.
//
// An application that already has a tracer provider passes it in [cqrsflow.Config] instead.
package otlp

import (
	"context"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Part adds the exporter.
func Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{Name: "otlp", Tracer: startExport})
}

// flushTimeout is how long a stopping process waits for the last spans and metrics to be sent.
const flushTimeout = 2 * time.Second

// startExport starts sending. Unsupported variables cause only a warning, because they may be meant for other programs.
func startExport(ctx context.Context, host *process.Host, metrics prometheus.Gatherer) trace.Tracer {
	if host.Standalone {
		logErrors(host.Log)
	}

	instance := host.Settings.Processor.Instance
	if instance == "" {
		instance, _ = os.Hostname() // it only names the sender, so errors do not matter
	}

	exporter, err := newExporter(ctx, settings{
		Instance: instance,
		Roles:    host.Settings.Roles.Roles,
		Metrics:  metrics,
	})
	if err != nil {
		host.Log.Warn("traces and metrics are not sent", "error", err)
		return nil
	}

	host.Group.OnClose("telemetry", func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if err := exporter.Close(ctx); err != nil {
			host.Log.Warn("the last traces and metrics could not be sent", "error", err)
		}

		return nil
	})
	return exporter.Tracer()
}
