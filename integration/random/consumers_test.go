//go:build integration || full

package random_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// movable are the consumers that a seek can move.
var movable = []string{bank.Reactor, bank.Subscriber, bank.Webhooks, bank.Contacts, bank.Inbound, bank.Outbound}

var pausableReadModels = []string{"statements", "payouts", "personal_data"}

// pauseConsumer pauses a consumer of any kind. If a fault prevents the end of the pause, the operator ends it later.
func (r *run) pauseConsumer(s step) {
	consumer := pausedBy(s)
	if slices.Contains(pausableReadModels, consumer) {
		r.journal.record(func(f *facts) { f.performed[pausedReadModel] = true })
	}

	r.change(r.processes[s.process], consumer, "pause")
	r.pause(s.lasts)
	r.change(r.processes[(s.process+1)%processCount], consumer, "resume")
}

func pausedBy(s step) string {
	names := slices.Concat(movable, pausableReadModels, []string{"payout.closesAt"})
	return names[s.choice%len(names)]
}

// resumeAfterLoss confirms what the consumers may repeat. If a fault prevents that, the operator does it later.
func (r *run) resumeAfterLoss(s step) {
	r.awaitRestore()
	for _, name := range slices.Concat(movable, []string{"payout.closesAt"}) {
		r.change(r.processes[s.process], name, "resume?yes=true")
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
	r.change(p, consumer, "pause")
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
	defer r.change(p, consumer, "resume?yes=true")

	const attempts = 15
	seekURL := p.pipeline("/" + consumer + "/seek?")
	query := url.Values{"to": {to}, "yes": {"true"}}
	hiddenSkips := 0
	for range attempts {
		r.awaitRestore()
		isPaused := r.change(p, consumer, "pause")
		if !r.pause(time.Second) {
			break
		}
		if !isPaused {
			continue
		}

		asked := time.Now()
		resp, err := r.postForResponse(seekURL+query.Encode(), nil)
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

			listed, _ := r.postForResponse(seekURL+url.Values{"to": {to}}.Encode(), nil)
			query.Del("repeatRejected") // The API rejects an empty parameter.
			if confirmation := gjson.GetBytes(listed.Body, "rejected.confirmation").Str; confirmation != "" {
				query.Set("repeatRejected", confirmation)
			}
		case bytes.Contains(resp.Body, []byte("erasure")): // a subscriber with personal data must not skip one
			return seekPlan{Skips: hiddenSkips}
		}
	}

	return seekPlan{Skips: hiddenSkips}
}
