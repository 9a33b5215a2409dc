package proxy_test

import (
	"strings"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
)

// A request is a span, named after its route. Its parent is the client's span, if there is one. The backend's spans are
// its children.
func TestSpans(t *testing.T) {
	seen := tracetest.NewSpanRecorder()
	f := newFixture(t, func(c *proxy.Config) {
		c.Table = tableTo(startBackend(t, echo))
		c.Tracer = sdk.NewTracerProvider(sdk.WithSpanProcessor(seen)).Tracer("test")
	})
	const id = "4bf92f3577b34da6a3ce929d0e0e4736"
	for _, sent := range []string{"", "00-" + id + "-00f067aa0ba902b7-01"} {
		got := f.send("GET", "/x", "", "Traceparent", sent)
		f.log.waitForLine(t, `"traceId":"`+got.header.Get("Cqrs-Trace-Id"))
		spans := seen.Ended()
		span := spans[len(spans)-1]
		below := got.echo(t).Header.Get("Traceparent")
		if span.Name() != "GET /{rest...}" || !strings.Contains(below, span.SpanContext().SpanID().String()) ||
			span.SpanContext().TraceID().String() != got.header.Get("Cqrs-Trace-Id") {
			t.Errorf("the span is %s %v; the backend is below %s", span.Name(), span.SpanContext(), below)
		}

		if sent != "" && (span.Parent().SpanID().String() != "00f067aa0ba902b7" ||
			got.header.Get("Cqrs-Trace-Id") != id) {
			t.Errorf("the span's parent is %v", span.Parent())
		}
	}
}
