package httpserver

import (
	"encoding/json"
	"maps"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// This file defines the errors that HTTP clients see: RFC 9457 problems with a stable code. Handlers return a
// Problem like any other error, and write it as the response. The problems of internal/app/apiserver have the same
// shape, with additional fields about commands.

// ProblemContentType is the content type of a problem.
const ProblemContentType = "application/problem+json"

// Problem is an error as callers see it. Create it with NewProblem.
type Problem struct {
	// Type, Title, Status, Detail and Instance are the standard members of RFC 9457.
	Type     string `json:"type"`
	Title    string `json:"title"`
	Status   int    `json:"status"`
	Detail   string `json:"detail,omitempty"`
	Instance string `json:"instance,omitempty"`
	// Code is stable, in snake_case.
	Code    string `json:"code"`
	TraceID string `json:"traceId,omitempty"`
	// Errors lists the invalid fields.
	Errors []event.FieldError `json:"errors,omitempty"`
	// CommandID is the ID of the command that the problem is about.
	CommandID string `json:"commandId,omitempty"`
	// EarlierAttempts is set by Write if the request may be a retry (see MayBeRetry).
	EarlierAttempts string `json:"earlierAttempts,omitempty"`

	// header contains additional headers of the response. cause appears only in logs.
	header http.Header
	cause  error
}

// NewProblem returns a problem. Its type is a link to the description of the code in /docs.
func NewProblem(status int, code, title, detail string, errs ...event.FieldError) *Problem {
	return &Problem{
		Type:   "/docs#problem-" + code,
		Title:  title,
		Status: status,
		Code:   code,
		Detail: detail,
		Errors: errs,
	}
}

// Error returns the code and the cause, for logs. Callers never see the cause.
func (p *Problem) Error() string {
	if p.cause != nil {
		return p.Code + ": " + p.cause.Error()
	}

	return p.Code + ": " + p.Detail
}

// Unwrap returns the cause, if there is one.
func (p *Problem) Unwrap() error { return p.cause }

// With adds a header to the response, and returns p.
func (p *Problem) With(header, value string) *Problem {
	if p.header == nil {
		p.header = http.Header{}
	}

	p.header.Set(header, value)
	return p
}

// Because sets the cause, and returns p.
func (p *Problem) Because(err error) *Problem {
	p.cause = err
	return p
}

// GeneratedKeyHeader marks a request whose Idempotency-Key the gateway has just generated, so that no earlier request
// can have had that key.
const GeneratedKeyHeader = "Cqrs-Generated-Key"

// MayBeRetry reports whether a request may be the retry of a command, because its client has chosen an idempotency key.
func MayBeRetry(r *http.Request) bool {
	isQuery := r.Method == http.MethodGet || r.Method == http.MethodHead
	return !isQuery && r.Header.Get("Idempotency-Key") != "" && r.Header.Get(GeneratedKeyHeader) == ""
}

// EarlierAttemptsWarning is the text that WithEarlierAttempts appends to the detail of a problem.
const EarlierAttemptsWarning = " (If this request is a retry, an earlier attempt may have been accepted.)"

// WithEarlierAttempts returns the members earlierAttempts and detail for a retry that has got no decision. Its sender
// must not conclude that the first attempt has failed.
func WithEarlierAttempts(detail string) (earlierAttempts, longerDetail string) {
	return "unknown", strings.TrimSpace(detail + EarlierAttemptsWarning)
}

// Write sends the problem as the response. Nothing may have been written to w before.
func (p Problem) Write(w http.ResponseWriter, r *http.Request, traceID string) {
	p.TraceID = traceID
	p.Instance = r.URL.EscapedPath()
	if MayBeRetry(r) {
		p.EarlierAttempts, p.Detail = WithEarlierAttempts(p.Detail)
	}

	body, err := json.Marshal(&p)
	if err != nil { // cannot happen: a problem contains only strings and numbers
		body = []byte(`{"code":"internal"}`)
	}

	p.writeHeader(w, ProblemContentType)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has disconnected
}

// writeHeader writes the headers and the status of the response.
func (p *Problem) writeHeader(w http.ResponseWriter, contentType string) {
	h := w.Header()
	maps.Copy(h, p.header)

	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(p.Status)
}
