package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Span is a span, or none: the methods of the zero Span do nothing. It must be used by one goroutine at a time.
type Span struct {
	span   trace.Span
	parent string
}

// SpanConfig describes a new span.
type SpanConfig struct {
	// Name is "{operation} {destination}" for records, as in OpenTelemetry's semantic conventions.
	Name string
	Kind trace.SpanKind
	// At is the start time; now if zero.
	At time.Time
	// Attributes are set from the start, so samplers see them.
	Attributes []attribute.KeyValue
}

// Start begins a span as a child of the traceparent parent. If parent is empty or invalid, it begins a new trace,
// subject to the tracer's sampler. If tracer is nil or the trace is not sampled, there is no span, and the Span's
// Parent is the given one.
func Start(tracer trace.Tracer, parent string, begin SpanConfig) Span {
	if tracer == nil {
		return Span{parent: parent}
	}

	above, ok := Parse(parent)
	if ok && !above.IsSampled() {
		return Span{parent: parent}
	}

	ctx := context.Background()
	if ok {
		ctx = trace.ContextWithRemoteSpanContext(ctx, above)
	}

	opts := []trace.SpanStartOption{trace.WithSpanKind(begin.Kind), trace.WithAttributes(begin.Attributes...)}
	if !begin.At.IsZero() {
		opts = append(opts, trace.WithTimestamp(begin.At))
	}

	_, span := tracer.Start(ctx, begin.Name, opts...)
	return Span{span: span, parent: formatTraceparent(span.SpanContext())}
}

// Wanted reports whether Start would create a span with this parent. Call it to save the cost of describing a span that
// is not sampled.
func Wanted(tracer trace.Tracer, parent string) bool {
	if tracer == nil {
		return false
	}

	above, ok := Parse(parent)
	return !ok || above.IsSampled()
}

// Parent returns the traceparent for whatever this span causes; empty if there is no trace.
func (s Span) Parent() string { return s.parent }

// TraceID returns the trace's ID in hexadecimal; empty if there is no span.
func (s Span) TraceID() string {
	if s.span == nil {
		return ""
	}

	return s.span.SpanContext().TraceID().String()
}

// Rename sets a name that was not known when the span began.
func (s Span) Rename(name string) {
	if s.span != nil {
		s.span.SetName(name)
	}
}

// Set adds attributes to the span.
func (s Span) Set(attributes ...attribute.KeyValue) {
	if s.span != nil {
		s.span.SetAttributes(attributes...)
	}
}

// Fail marks the span as failed. The text must not contain secrets.
func (s Span) Fail(why string) {
	if s.span != nil {
		s.span.SetStatus(codes.Error, why)
	}
}

// End ends the span.
func (s Span) End() {
	if s.span != nil {
		s.span.End()
	}
}

// Parse parses a traceparent (https://www.w3.org/TR/trace-context/), and reports whether it is valid.
func Parse(traceparent string) (trace.SpanContext, bool) {
	c := trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), header(traceparent)))
	return c, c.IsValid()
}

// header is a propagation.TextMapCarrier that has only a traceparent.
type header string

func (h header) Get(key string) string {
	if key != "traceparent" {
		return ""
	}

	return string(h)
}
func (header) Set(string, string) {}
func (header) Keys() []string     { return []string{"traceparent"} }

func formatTraceparent(c trace.SpanContext) string {
	if !c.IsValid() {
		return ""
	}

	return "00-" + c.TraceID().String() + "-" + c.SpanID().String() + "-" + c.TraceFlags().String()
}
