package api

import (
	"net/http"
	"strings"
)

// GeneratedKeyHeader marks a request whose Idempotency-Key the gateway has just generated, so that no earlier request
// can have had that key.
const GeneratedKeyHeader = "Cqrs-Generated-Key"

// MayBeRetry reports whether a request may be the retry of a command, because its client has chosen an idempotency key.
func MayBeRetry(r *http.Request) bool {
	isQuery := r.Method == http.MethodGet || r.Method == http.MethodHead
	return !isQuery && r.Header.Get("Idempotency-Key") != "" && r.Header.Get(GeneratedKeyHeader) == ""
}

// EarlierAttemptsWarning is the text that WarnOfEarlierAttempts appends to the detail of a problem.
const EarlierAttemptsWarning = " (If this request is a retry, an earlier attempt may have been accepted.)"

// NoteEarlierAttempts completes the problem of a request with an idempotency key. Only the processor knows whether the
// key has been used, so any other refusal says nothing about that. Nor does a 503 of the processor, which may not
// recognize the repetition of a command that another release has accepted.
func (p *Problem) NoteEarlierAttempts() {
	isDecided := p.Outcome != "" && p.Status != http.StatusServiceUnavailable
	if !isDecided && p.Accepted == nil && p.Code != CodeUnknownOutcome && !p.isAboutKey {
		p.WarnOfEarlierAttempts()
	}
}

// WarnOfEarlierAttempts keeps the sender of a retry that has got no decision from concluding that the first attempt has
// failed.
func (p *Problem) WarnOfEarlierAttempts() {
	p.EarlierAttempts = "unknown"
	p.Detail = strings.TrimSpace(p.Detail + EarlierAttemptsWarning)
}
