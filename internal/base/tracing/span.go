package tracing

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Span wraps an optional OpenTelemetry span. The methods of the zero Span do nothing. It is not safe for concurrent
// use.
type Span struct {
	span trace.Span
	// parent is the traceparent that Span.Parent returns.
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

// Start begins a span as a child of parent, which is a W3C traceparent. If parent is empty or invalid, it begins a new
// trace, subject to the tracer's sampler. If tracer is nil or the trace is not sampled, Start creates no span, and
// Span.Parent returns the given parent.
func Start(tracer trace.Tracer, parent string, cfg SpanConfig) Span {
	if tracer == nil {
		return Span{parent: parent}
	}

	parentContext, ok := Parse(parent)
	if ok && !parentContext.IsSampled() {
		return Span{parent: parent}
	}

	ctx := context.Background()
	if ok {
		ctx = trace.ContextWithRemoteSpanContext(ctx, parentContext)
	}

	opts := []trace.SpanStartOption{trace.WithSpanKind(cfg.Kind), trace.WithAttributes(cfg.Attributes...)}
	if !cfg.At.IsZero() {
		opts = append(opts, trace.WithTimestamp(cfg.At))
	}

	_, span := tracer.Start(ctx, cfg.Name, opts...)
	return Span{span: span, parent: formatTraceparent(span.SpanContext())}
}

// Wanted reports whether Start would create a span with this parent. Call it to save the cost of describing a span that
// is not sampled.
func Wanted(tracer trace.Tracer, parent string) bool {
	if tracer == nil {
		return false
	}

	parentContext, ok := Parse(parent)
	return !ok || parentContext.IsSampled()
}

// Parent returns the traceparent for the work that this span causes; empty if there is no trace.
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

// Fail marks the span as failed. errorType is the attribute error.type, which must be one of a few fixed values. The
// description must not contain secrets.
func (s Span) Fail(errorType, description string) {
	if s.span != nil {
		s.span.SetAttributes(attribute.String("error.type", errorType))
		s.span.SetStatus(codes.Error, description)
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
	ctx := propagation.TraceContext{}.Extract(context.Background(), header(traceparent))
	c := trace.SpanContextFromContext(ctx)
	return c, c.IsValid()
}

// header is a propagation.TextMapCarrier that contains only a traceparent.
type header string

func (h header) Get(key string) string {
	if key != "traceparent" {
		return ""
	}

	return string(h)
}

func (header) Set(string, string) {}
func (header) Keys() []string     { return []string{"traceparent"} }

// formatTraceparent returns the W3C traceparent of a span, or "" if the span context is invalid.
func formatTraceparent(c trace.SpanContext) string {
	if !c.IsValid() {
		return ""
	}

	return "00-" + c.TraceID().String() + "-" + c.SpanID().String() + "-" + c.TraceFlags().String()
}
