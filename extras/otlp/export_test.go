package otlp

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cqrsflow/cqrsflow/event"
)

// What operators set for other programs counts here, too. What is not supported is an error, not silence.
func TestVariables(t *testing.T) {
	const endpoint = "OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:1"
	for name, c := range map[string]struct {
		set             []string
		traces, metrics bool
		wrong           string
	}{
		"nothing":     {},
		"a collector": {set: []string{endpoint}, traces: true, metrics: true},
		"for traces": {
			set:    []string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://127.0.0.1:1/v1/traces"},
			traces: true,
		},
		"no metrics": {set: []string{endpoint, "OTEL_METRICS_EXPORTER=none"}, traces: true},
		"disabled":   {set: []string{endpoint, "OTEL_SDK_DISABLED=true"}},
		"gRPC":       {set: []string{endpoint, "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"}, wrong: "http/protobuf"},
		"gRPC for one": {
			set:   []string{endpoint, "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL=grpc"},
			wrong: "http/protobuf",
		},
		"another exporter": {
			set:   []string{endpoint, "OTEL_TRACES_EXPORTER=zipkin"},
			wrong: "OTEL_TRACES_EXPORTER is zipkin",
		},
		"unescaped password": {set: []string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://u:a/hunter2@host"}, wrong: "%2F"},
		"malformed header": {
			set:   []string{endpoint, "OTEL_EXPORTER_OTLP_HEADERS=Authorization: hunter2"},
			wrong: "name=value",
		},
		"invalid attributes": {
			set:   []string{endpoint, "OTEL_RESOURCE_ATTRIBUTES=x"},
			wrong: "OTEL_RESOURCE_ATTRIBUTES",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, s := range c.set {
				variable, value, _ := strings.Cut(s, "=")
				t.Setenv(variable, value)
			}

			e, err := newExporter(t.Context(), settings{Metrics: prometheus.NewRegistry()})
			if c.wrong != "" {
				if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), c.wrong) {
					t.Error(err)
				}

				return
			}

			if err != nil || (e.Tracer() != nil) != c.traces || (e.metrics != nil) != c.metrics {
				t.Errorf("%+v, %v", e, err)
			}
		})
	}
}
