package otlp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	bridge "go.opentelemetry.io/contrib/bridges/prometheus"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
)

// settings configures an exporter.
type settings struct {
	// Instance and Roles describe this process.
	Instance string
	Roles    []string
	// Metrics are sent as they are, with the same names as on /metrics.
	Metrics prometheus.Gatherer
}

// logErrors logs the errors that occur when traces and metrics are sent. It sets the error handler of the whole
// process, so call it only if the application has no handler.
func logErrors(log *slog.Logger) {
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("telemetry error", "error", err) }))
}

// exporter sends spans and metrics in the background. It never blocks: if the collector cannot keep up, data is
// dropped.
type exporter struct {
	traces  *sdk.TracerProvider
	metrics *metric.MeterProvider
}

// newExporter returns an exporter without connecting to the collector. It sends nothing unless
// OTEL_EXPORTER_OTLP_ENDPOINT, or the variable for traces or metrics alone, is set. Errors wrap event.ErrConfig.
func newExporter(ctx context.Context, cfg settings) (*exporter, error) {
	e := &exporter{}
	traces, tracesErr := isEnabled("TRACES")
	metrics, metricsErr := isEnabled("METRICS")
	if err := errors.Join(tracesErr, metricsErr); err != nil {
		return e, err
	}
	if !traces && !metrics {
		return e, nil
	}

	// The environment variables come last, so that they override these attributes.
	processInfo, err := resource.New(ctx, resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", "cqrsflow"),
			attribute.String("service.instance.id", cfg.Instance), attribute.StringSlice("cqrsflow.roles", cfg.Roles)),
		resource.WithFromEnv())
	if err != nil {
		return nil, fmt.Errorf("%w: OTEL_RESOURCE_ATTRIBUTES: %w", event.ErrConfig, err)
	}

	if traces {
		traceExporter, err := otlptracehttp.New(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: traces: %w", event.ErrConfig, err)
		}

		e.traces = sdk.NewTracerProvider(sdk.WithBatcher(traceExporter), sdk.WithResource(processInfo))
	}

	if metrics {
		metricExporter, err := otlpmetrichttp.New(ctx)
		if err != nil {
			return nil, fmt.Errorf("%w: metrics: %w", event.ErrConfig, err)
		}

		producer := bridge.NewMetricProducer(bridge.WithGatherer(cfg.Metrics))
		reader := metric.NewPeriodicReader(metricExporter, metric.WithProducer(producer))
		e.metrics = metric.NewMeterProvider(metric.WithReader(reader), metric.WithResource(processInfo))
	}

	return e, nil
}

// isEnabled reports whether a signal, TRACES or METRICS, is sent. The libraries read all other variables.
func isEnabled(signal string) (bool, error) {
	otlpVariable := func(name string) string {
		if v := os.Getenv("OTEL_EXPORTER_OTLP_" + signal + "_" + name); v != "" {
			return v
		}

		return os.Getenv("OTEL_EXPORTER_OTLP_" + name)
	}
	if otlpVariable("ENDPOINT") == "" || os.Getenv("OTEL_SDK_DISABLED") == "true" ||
		os.Getenv("OTEL_"+signal+"_EXPORTER") == "none" {
		return false, nil
	}

	if p := otlpVariable("PROTOCOL"); p != "" && p != "http/protobuf" {
		return false, fmt.Errorf("%w: OTEL_EXPORTER_OTLP_PROTOCOL is %s, but only http/protobuf is supported; "+
			"collectors accept it on port 4318", event.ErrConfig, p)
	}

	if x := os.Getenv("OTEL_" + signal + "_EXPORTER"); x != "" && x != "otlp" {
		return false, fmt.Errorf("%w: OTEL_%s_EXPORTER is %s, but only otlp and none are supported",
			event.ErrConfig, signal, x)
	}

	if err := checkCredentials(signal); err != nil {
		return false, err
	}

	return true, nil
}

// Tracer returns the tracer that creates the spans, or nil if no spans are sent. It is safe for concurrent use.
func (e *exporter) Tracer() trace.Tracer {
	if e.traces == nil {
		return nil
	}

	return e.traces.Tracer("github.com/cqrsflow/cqrsflow")
}

// Close sends the remaining spans and metrics until ctx ends.
func (e *exporter) Close(ctx context.Context) error {
	var tracesErr, metricsErr error
	if e.traces != nil {
		tracesErr = e.traces.Shutdown(ctx)
	}
	if e.metrics != nil {
		metricsErr = e.metrics.Shutdown(ctx)
	}

	return errors.Join(tracesErr, metricsErr)
}
