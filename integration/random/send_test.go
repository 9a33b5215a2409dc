//go:build integration || full

package random_test

import (
	"net/http"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// submission is a command that a user sends over HTTP.
type submission struct {
	// user is empty for the tenant's admin.
	user    string
	to      stream
	verb    string
	command proto.Message
	// event is what the command appends if it is accepted. Its ref is the idempotency key.
	event body
}

// send sends a command until it has a definite response. Sometimes it then sends an accepted command again, as a caller
// does who has lost the response. If the command is accepted, send returns its position.
func (r *run) send(s step, sub submission) (position string) {
	index := r.addCall(call{stream: sub.to, event: sub.event, submission: &sub})
	resp, attempts := r.submit(s, sub)
	if attempts == 0 {
		return ""
	}

	if resp.Status != http.StatusOK {
		r.noteRefusal(index, sub, resp)
		// An earlier attempt can still be accepted.
		r.journal.record(func(f *facts) { f.calls[index].refused = attempts == 1 })
		return ""
	}

	r.journal.record(func(f *facts) { f.calls[index].accepted = time.Now() })
	if s.choice%4 == 0 && !r.hasShortWindow {
		if again, attempts := r.submit(s, sub); attempts > 0 && again.Status != http.StatusOK {
			r.noteRefusal(index, sub, again)
		}
	}

	return resp.Header.Get("Cqrs-Position")
}

// addCall adds a call to the journal before it is sent, and returns its index.
func (r *run) addCall(c call) (index int) {
	c.sent = time.Now()
	r.journal.record(func(f *facts) {
		index = len(f.calls)
		f.calls = append(f.calls, c)
	})
	return index
}

// submit returns a definite response and the number of attempts, or 0 if there is no such response.
func (r *run) submit(s step, sub submission) (resp harness.Response, attempts int) {
	text, err := protojson.Marshal(sub.command)
	r.must(err)

	req := request{
		tenant: sub.to.tenant, user: sub.user, method: http.MethodPost, path: sub.to.path() + "/" + sub.verb,
		body: string(text), headers: []string{"Idempotency-Key: " + sub.event.GetRef(), "Prefer: wait=5"},
	}
	if !r.hasShortWindow {
		return r.insist(s.process, req)
	}

	// A repetition could arrive after the end of the window, so a careful caller sends none.
	r.awaitRestore()
	resp, err = r.attempt(r.processes[s.process], req)
	if err != nil || !isDefinite(resp) {
		return harness.Response{}, 0
	}

	return resp, 1
}

func (r *run) noteRefusal(index int, sub submission, resp harness.Response) {
	r.journal.record(func(f *facts) { f.calls[index].refusal = resp.Code() })
	if !isExpectedRefusal(r.journal.read(), sub.verb, resp) {
		r.abort(lawOutcomes.violated("the command %s got the response %v", sub.event.GetRef(), resp))
	}
}

// isExpectedRefusal reports whether the program's rules or the plan explain why a command was refused.
func isExpectedRefusal(f facts, verb string, resp harness.Response) bool {
	switch resp.Code() {
	case "insufficient_funds", "not_unique", "outside_partition_key", "permission_denied":
		return true // the law of the outcomes checks the reasons
	case "payout_unknown", "invalid_data_subject", "stream_deleted":
		return verb == "relink"
	case "not_found", "unknown_command":
		return verb == "reward"
	case "malformed_request": // the second build has no nicknames
		return verb == "order" && f.performedAny("update", "rollback")
	case "internal":
		return verb == "transfer" && f.performedAny("defect")
	case "unavailable": // see outlastsCaller
		return hasRolledBack(f)
	default:
		return false
	}
}
