package api

import (
	"crypto/rand"
	"encoding/hex"
	"net/http"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
)

// Trace is the W3C trace context of a request (https://www.w3.org/TR/trace-context/). It continues the caller's trace
// or starts a new trace, and has a span ID for this request.
type Trace struct {
	TraceID string
	// Parent is the value of the Traceparent header for the requests and commands that this request causes.
	Parent string
	// RequestID is the caller's X-Request-Id; empty if there is none, or if it is not safe to log.
	RequestID string
	// Continued reports whether the trace is the caller's.
	Continued bool
}

// TraceOf returns the trace context for the header of a request.
func TraceOf(h http.Header) Trace {
	result := Trace{RequestID: requestID(h)}
	var spanID [8]byte
	_, _ = rand.Read(spanID[:]) // it never fails
	traceID := oteltrace.TraceID{}
	flags := oteltrace.TraceFlags(0)
	if parents := h.Values("Traceparent"); len(parents) == 1 {
		var parent oteltrace.SpanContext
		parent, result.Continued = tracing.Parse(parents[0])
		traceID = parent.TraceID()
		flags = parent.TraceFlags()
	}

	if !result.Continued {
		_, _ = rand.Read(traceID[:])
	}

	result.TraceID = traceID.String()
	// The format is version-traceID-spanID-flags.
	result.Parent = "00-" + result.TraceID + "-" + hex.EncodeToString(spanID[:]) + "-" + flags.String()
	return result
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
