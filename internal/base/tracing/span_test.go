package tracing

import (
	"testing"
	"time"

	"go.opentelemetry.io/otel/codes"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

const sampled = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"

// A span is a child of the given traceparent, and the parent of the spans that it causes.
func TestSpanPropagatesTheTrace(t *testing.T) {
	seen := tracetest.NewSpanRecorder()
	tracer := sdk.NewTracerProvider(sdk.WithSpanProcessor(seen)).Tracer("test")
	at := time.Now().Add(-time.Second)
	first := Start(tracer, sampled, Process("orders", 3, 7, "g", at))
	second := Start(tracer, first.Parent(), Send("others", 1))
	second.Fail("timeout", "no broker")
	second.End()
	first.End()
	spans := seen.Ended()
	if len(spans) != 2 || spans[0].Parent().SpanID() != spans[1].SpanContext().SpanID() ||
		spans[1].Parent().SpanID().String() != "00f067aa0ba902b7" ||
		spans[0].SpanContext().TraceID().String() != sampled[3:35] {
		t.Fatalf("got %v, want a parent and its child in the given trace", spans)
	}

	if spans[0].Name() != "send others" || spans[0].Status().Code != codes.Error ||
		spans[1].Name() != "process orders" || !spans[1].StartTime().Equal(at) {
		t.Errorf("got %v, want a failed send span, and a process span with the given start time", spans)
	}
}

// Without a tracer, and if the caller does not sample the trace, the traceparent is passed on and no span is created.
func TestNoSpan(t *testing.T) {
	seen := tracetest.NewSpanRecorder()
	tracer := sdk.NewTracerProvider(sdk.WithSpanProcessor(seen)).Tracer("test")
	unsampled := sampled[:53] + "00"
	for _, s := range []Span{
		Start(nil, sampled, SpanConfig{Name: "x"}),
		Start(tracer, unsampled, SpanConfig{Name: "x"}),
	} {
		s.Rename("y")
		s.Set()
		s.Fail("z", "z")
		s.End()
		if s.TraceID() != "" || s.Parent() != sampled && s.Parent() != unsampled {
			t.Errorf("got %+v, want no trace ID and the original traceparent", s)
		}
	}

	if Wanted(nil, sampled) || Wanted(tracer, unsampled) || !Wanted(tracer, "") || !Wanted(tracer, sampled) {
		t.Error("Wanted disagrees with Start")
	}
	if len(seen.Started()) > 0 {
		t.Errorf("got %v, want no spans", seen.Started())
	}
}

func TestParseTraceParent(t *testing.T) {
	for _, s := range []string{
		"", "x", sampled[:54], sampled + "-x", "ff" + sampled[2:], sampled[:52] + "_01",
		"00-00000000000000000000000000000000-00f067aa0ba902b7-01",
		"00-4bf92f3577b34da6a3ce929d0e0e4736-0000000000000000-01", sampled[:53] + "zz",
	} {
		if _, ok := Parse(s); ok {
			t.Errorf("Parse accepts the invalid traceparent %q", s)
		}
	}

	for _, s := range []string{sampled, "01" + sampled[2:] + "-later"} {
		if c, ok := Parse(s); !ok || formatTraceparent(c) != sampled {
			t.Errorf("Parse(%q) returned %v, %v, want the sampled trace", s, c, ok)
		}
	}
}
