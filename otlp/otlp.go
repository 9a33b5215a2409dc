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

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app"
)

// Part adds the exporter.
func Part() cqrsflow.Part {
	return app.FeaturePart(app.Feature{Name: "otlp", Start: func(p *app.Process) error {
		p.At(app.Configure, func(ctx context.Context) error {
			startExport(ctx, p)
			return nil
		})
		return nil
	}})
}

// flushTimeout is how long a stopping process waits for the last spans and metrics to be sent.
const flushTimeout = 2 * time.Second

// startExport starts sending. Unsupported variables cause only a warning, because they may be meant for other programs.
func startExport(ctx context.Context, p *app.Process) {
	if p.Standalone {
		logErrors(p.Log)
	}

	instance := p.Settings.Processor.Instance
	if instance == "" {
		instance, _ = os.Hostname() // it only names the sender, so errors do not matter
	}

	exporter, err := newExporter(ctx, settings{
		Instance: instance,
		Roles:    p.Settings.Roles.Roles,
		Metrics:  p.Ops.Registry(),
	})
	if err != nil {
		p.Log.Warn("traces and metrics are not sent", "error", err)
		return
	}

	if p.Tracer == nil {
		p.Tracer = exporter.Tracer()
	}

	p.Group.OnClose("telemetry", func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), flushTimeout)
		defer cancel()
		if err := exporter.Close(ctx); err != nil {
			p.Log.Warn("the last traces and metrics could not be sent", "error", err)
		}

		return nil
	})
}
