package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// A command whose signature had expired before it reached the log may be sent again.
func TestExpiredSignatureIsUnavailable(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Denied, Code: "principal_expired", CommandID: c.ID, Message: "not now"}, nil
	}
	if r := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}").Want(503); r.Problem().Code != "unavailable" ||
		r.Header.Get("Retry-After") == "" {
		t.Error(r.Body)
	}
}

// Over HTTP, a command gets these codes only during a rolling update, so it may be sent again.
func TestAProcessorOfAnotherReleaseIsUnavailable(t *testing.T) {
	for code, kind := range map[string]event.Kind{
		"not_prepared":    event.Invalid,
		"unknown_field":   event.Invalid,
		"unknown_command": event.Invalid,
		"stream_too_new":  event.Invalid,
		"policies_differ": event.Denied,
	} {
		t.Run(code, func(t *testing.T) {
			f := apitest.New(t)
			f.Processor.Override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
				return wire.Outcome{Kind: kind, Code: code, CommandID: c.ID}, nil
			}

			response := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}", "Idempotency-Key", "k-1").Want(503)
			if response.Problem().EarlierAttempts != "unknown" {
				t.Errorf("got %s, want the member earlierAttempts", response.Body)
			}
			if response.Header.Get("Retry-After") == "" {
				t.Errorf("got the headers %v, want Retry-After", response.Header)
			}
		})
	}
}

func TestACommandToADamagedStreamIsAServerError(t *testing.T) {
	f := apitest.New(t)
	f.Processor.Override = func(c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Rejected, Code: wire.CodeStreamUndecodable, CommandID: c.ID}, nil
	}

	problem := f.Do(http.MethodPost, "/v1/orders/o1/pay", "{}").Want(500).Problem()
	if problem.Code != wire.CodeStreamUndecodable || problem.Version != nil {
		t.Errorf("got %+v, want stream_undecodable without a version", problem)
	}
}
