// Package otlp sends traces and metrics to an OpenTelemetry collector, over OTLP/HTTP. The environment variables of
// OpenTelemetry configure it, as in other programs
// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/). Without
// OTEL_EXPORTER_OTLP_ENDPOINT, it does nothing.
//
// A program that has a tracer provider of its own passes that in cqrsflow.Config instead.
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
	return app.FeaturePart[cqrsflow.Part](app.Feature{Name: "otlp", Start: func(p *app.Process) error {
		p.At(app.Configure, func(ctx context.Context) error { export(ctx, p); return nil })
		return nil
	}})
}

// lastSent is how long the process waits at its end until the last spans and metrics have been sent.
const lastSent = 2 * time.Second

// export begins to send. The variables may be meant for others, too, so nothing ends because they are not supported.
func export(ctx context.Context, p *app.Process) {
	if p.Standalone {
		logErrors(p.Log)
	}

	instance := p.Settings.Processor.Instance
	if instance == "" {
		instance, _ = os.Hostname() // it only names the sender, so errors do not matter
	}

	e, err := newExporter(ctx, settings{Instance: instance, Roles: p.Settings.Roles.Roles, Metrics: p.Ops.Registry()})
	if err != nil {
		p.Log.Warn("traces and metrics are not sent", "error", err)
		return
	}

	if p.Tracer == nil {
		p.Tracer = e.Tracer()
	}

	p.Group.OnClose("telemetry", func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastSent)
		defer cancel()
		if err := e.Close(ctx); err != nil {
			p.Log.Warn("the last traces and metrics could not be sent", "error", err)
		}

		return nil
	})
}
