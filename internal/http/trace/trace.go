// Package trace continues the trace of a request, in the same way in every service.
package trace

import (
	"crypto/rand"
	"encoding/hex"
	"net/http"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/telemetry/tracing"
)

// Context is the W3C trace context of a request (https://www.w3.org/TR/trace-context/). It continues the caller's trace
// or starts a new trace, and has a span ID for this request.
type Context struct {
	TraceID string
	// Parent is the traceparent to pass on.
	Parent string
	// RequestID is the caller's X-Request-Id; empty if there is none, or if it is not safe to log.
	RequestID string
	// Continued reports whether the trace is the caller's.
	Continued bool
}

// Of returns the trace context for the header of a request.
func Of(h http.Header) Context {
	t := Context{RequestID: requestID(h)}
	var span [8]byte
	_, _ = rand.Read(span[:]) // it never fails
	id := oteltrace.TraceID{}
	flags := oteltrace.TraceFlags(0)
	if parents := h.Values("Traceparent"); len(parents) == 1 {
		var parent oteltrace.SpanContext
		parent, t.Continued = tracing.Parse(parents[0])
		id = parent.TraceID()
		flags = parent.TraceFlags()
	}

	if !t.Continued {
		_, _ = rand.Read(id[:])
	}

	t.TraceID = id.String()
	t.Parent = "00-" + t.TraceID + "-" + hex.EncodeToString(span[:]) + "-" + flags.String()
	return t
}

// requestID accepts only printable ASCII without spaces, so that an ID cannot forge log lines.
func requestID(h http.Header) string {
	const maxLength = 128
	id := h.Get("X-Request-Id")
	if len(id) > maxLength {
		return ""
	}

	for i := range len(id) {
		if id[i] <= ' ' || id[i] > '~' {
			return ""
		}
	}

	return id
}
