//go:build integration || full

package random_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// movable are the consumers that a seek can move.
var movable = []string{bank.Reactor, bank.Subscriber, bank.Webhooks, bank.Contacts, bank.Inbound, bank.Outbound}

// pauseConsumer pauses a consumer of any kind. If a fault prevents the end of the pause, the operator ends it later.
func (r *run) pauseConsumer(s step) {
	request := harness.Object{"consumer": pausedBy(s)}
	r.post(r.processes[s.process].ops+"/consumers/pause", request)
	r.pause(s.lasts)
	r.post(r.processes[(s.process+1)%processCount].ops+"/consumers/resume", request)
}

func pausedBy(s step) string {
	names := slices.Concat(movable, []string{"statements", "payouts", "personal_data", "payout.closesAt"})
	return names[s.choice%len(names)]
}

// resumeAfterLoss confirms what the consumers may repeat. If a fault prevents that, the operator does it later.
func (r *run) resumeAfterLoss(s step) {
	r.awaitRestore()
	for _, name := range slices.Concat(movable, []string{"payout.closesAt"}) {
		r.post(r.processes[s.process].ops+"/consumers/resume", harness.Object{"consumer": name, "yes": true})
	}
}

// seekPlan is the response to a seek.
type seekPlan struct {
	Repeats, Skips int
	// asked is when the successful request was sent, or zero if there was none.
	asked time.Time
	// needsRedo is true if the seek was refused because it would repeat events.
	needsRedo bool
}

// unknownSkips stands for the skips of a seek that got no response, and that may have been executed.
const unknownSkips = 1_000_000

// seek pauses a consumer for the duration of the step, and moves it backwards or forwards. Subscribers and
// reactors do not move backwards, so it redoes their events.
func (r *run) seek(s step) {
	p := r.processes[s.process]
	consumer := movable[s.choice%len(movable)]
	r.post(p.ops+"/consumers/pause", harness.Object{"consumer": consumer})
	r.pause(s.lasts)
	r.awaitRestore()

	now := time.Now()
	var to string
	var since time.Time
	switch tenth := s.choice / len(movable); tenth {
	case 8:
		to = "start"
	case 9:
		to = "end"
		since = now
	default:
		since = r.began.Add(now.Sub(r.began) * time.Duration(tenth) / 7)
		to = since.UTC().Format(time.RFC3339Nano)
	}

	got := r.move(p, consumer, to, repeatsRejected(s))
	r.journal.record(func(f *facts) { f.skips[consumer] += got.Skips })
	if !got.asked.IsZero() {
		r.abort(r.checkSeek(consumer, since, got))
		r.abort(checkDirection(r.journal.read(), consumer, got))
	}
	if got.needsRedo {
		r.redo(s, consumer, since)
	}
}

// repeatsRejected selects the steps whose operator also repeats rejected commands.
func repeatsRejected(s step) bool { return s.tenant == 0 }

// move pauses a consumer, moves it, and resumes it. It tries again while a process is starting or still runs the
// consumer, or if another step has ended the pause. It repeats rejected commands only if repeatsRejected is set.
func (r *run) move(p *process, consumer, to string, repeatsRejected bool) (got seekPlan) {
	named := harness.Object{"consumer": consumer}
	defer r.post(p.ops+"/consumers/resume", harness.Object{"consumer": consumer, "yes": true})

	const attempts = 15
	request := harness.Object{"consumer": consumer, "to": to, "yes": true}
	hiddenSkips := 0
	for range attempts {
		r.awaitRestore()
		isPaused := r.post(p.ops+"/consumers/pause", named)
		if !r.pause(time.Second) {
			break
		}
		if !isPaused {
			continue
		}

		asked := time.Now()
		resp, err := r.postForResponse(p.ops+"/consumers/seek", request)
		switch {
		case resp.Status == http.StatusOK:
			r.must(json.Unmarshal(resp.Body, &got))
			got.Skips += hiddenSkips
			got.asked = asked
			return got
		case errors.Is(err, syscall.ECONNREFUSED):
		case err != nil || resp.Status >= http.StatusInternalServerError:
			if to != "start" {
				hiddenSkips = unknownSkips
			}
		case bytes.Contains(resp.Body, []byte("jobs redo")):
			return seekPlan{Skips: hiddenSkips, needsRedo: true}
		case bytes.Contains(resp.Body, []byte("--repeat-rejected")):
			if !repeatsRejected {
				return seekPlan{Skips: hiddenSkips}
			}

			r.journal.record(func(f *facts) { f.performed["repeat-rejected"] = true })
			listed, _ := r.postForResponse(p.ops+"/consumers/seek", harness.Object{"consumer": consumer, "to": to})
			request["repeatRejected"] = gjson.GetBytes(listed.Body, "rejected.confirmation").Str
		case bytes.Contains(resp.Body, []byte("erasure")): // a subscriber with personal data must not skip one
			return seekPlan{Skips: hiddenSkips}
		}
	}

	return seekPlan{Skips: hiddenSkips}
}
