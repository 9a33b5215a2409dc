package api

import (
	"net/http"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
)

// Begin starts a span for the request, in the caller's trace if there is one. It sets Parent, so that later spans are
// children of this span. The service parameter, such as "gateway" or "api", distinguishes the spans of one request.
// There is no span if tracer is nil or the trace is not sampled.
func (t *Trace) Begin(tracer oteltrace.Tracer, r *http.Request, service string) tracing.Span {
	parent := ""
	if t.Continued {
		parent = strings.TrimSpace(r.Header.Get("Traceparent"))
	}
	if !tracing.Wanted(tracer, parent) {
		return tracing.Span{}
	}

	span := tracing.Start(tracer, parent, tracing.SpanConfig{
		Name: r.Method,
		Kind: oteltrace.SpanKindServer,
		Attributes: []attribute.KeyValue{
			attribute.String("cqrsflow.service", service),
			attribute.String("http.request.method", r.Method),
			attribute.String("url.path", r.URL.Path),
		},
	})
	t.TraceID = span.TraceID()
	t.Parent = span.Parent()
	return span
}

// EndSpan ends a request's span with the status of the response. The span is named after the route, not after the path,
// because tracing tools group spans by name. pattern is empty if there is no route.
func EndSpan(span tracing.Span, method, pattern string, status int) {
	if span == (tracing.Span{}) {
		return
	}

	if pattern != "" {
		span.Rename(method + " " + pattern)
		span.Set(attribute.String("http.route", pattern))
	}

	span.Set(attribute.Int("http.response.status_code", status))
	if status >= http.StatusInternalServerError {
		span.Fail(strconv.Itoa(status), http.StatusText(status))
	}

	span.End()
}
