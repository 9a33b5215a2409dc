//go:build integration || full

package random_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// An erasure is expensive. After a long outage, too many of them would overload a busy machine, and all would time out.
const (
	concurrentErasures = 5
	erasureTimeout     = 20 * time.Second
)

// plant adds a person to the journal, and returns the person for the step's command.
func (r *run) plant(s step, p person) *bankv1.Person {
	p.tenant = s.tenantName()
	p.cause = s.ref()
	r.journal.record(func(f *facts) {
		p.id = fmt.Sprint("p", len(f.peopleOf(p.tenant)))
		f.people = append(f.people, p)
	})

	return &bankv1.Person{Id: p.id, Name: p.name()}
}

// pickPerson returns one of the tenant's latest n people that are suitable.
func (r *run) pickPerson(s step, n int, suitable func(person) bool) (p person, found bool) {
	people := slices.DeleteFunc(r.journal.read().peopleOf(s.tenantName()), func(p person) bool { return !suitable(p) })
	if len(people) == 0 {
		return person{}, false
	}

	return people[len(people)-1-s.choice%min(n, len(people))], true
}

// receipt is the response to an erasure.
type receipt struct {
	Status  string
	Pending []pendingStep
	Remains []struct{ Place string }
}

type pendingStep struct{ Kind, Consumer string }

func (p pendingStep) namesTheReactor() bool { return p.Consumer == bank.Reactor }

// erase erases a recent person.
func (r *run) erase(s step) {
	if p, found := r.pickPerson(s, 12, func(person) bool { return true }); found {
		r.erasePerson(s, p)
	}
}

// erasePerson repeats an erasure until its receipt is no longer pending.
func (r *run) erasePerson(s step, p person) {
	r.journal.record(func(f *facts) {
		f.erasures = append(f.erasures, erasure{person: p})
		f.openErasures++
	})
	defer r.journal.record(func(f *facts) {
		f.openErasures--
		f.erasureEndedAt = time.Now()
	})

	erase := request{
		tenant: p.tenant, method: http.MethodPost, path: "/v1/personal-data/erase?wait=2s&subject=" + p.id,
		timeout: erasureTimeout,
	}

	// seen is when an earlier receipt has shown that the name is recorded.
	var seen time.Time
	for attempts := 0; ; attempts++ {
		r.erasing <- struct{}{}
		asked := time.Now()
		resp, _ := r.insist(s.process+attempts, erase)
		<-r.erasing

		var got receipt
		if resp.Status != http.StatusOK || json.Unmarshal(resp.Body, &got) != nil {
			r.abort(lawReceipts.violated("the erasure of %s got the response %v", p.name(), resp))
			return
		}

		r.abort(checkPending(p, got))
		if slices.ContainsFunc(got.Pending, pendingStep.namesTheReactor) {
			r.journal.record(func(f *facts) { f.reactorBlamedAt = later(f.reactorBlamedAt, asked) })
		}

		// An erasure covers only the data that was recorded before it.
		f := r.journal.read()
		accepted := f.findCall(p.cause).accepted
		isCovered := f.stands(seen) || (f.stands(accepted) && accepted.Before(asked))
		switch {
		case got.Status == "pending":
			if !r.backOff(attempts + 2) {
				return
			}
		case got.Status == "complete" && !isCovered:
			if r.mayBeReadAgain(p) {
				return
			}

			seen = time.Now()
		case isCovered:
			r.acceptReceipt(p, got, asked)
			return
		default:
			return
		}
	}
}

// mayBeReadAgain reports whether a restore may have lost a person's deposit, and the log does not show it again yet. A
// receipt then proves nothing, because the key has outlived the event. docs/guides/backup.md therefore says to repeat
// erasures only when the inbound topics have caught up.
func (r *run) mayBeReadAgain(p person) bool {
	f := r.journal.read()
	if cause := f.findCall(p.cause); cause.deposit == nil || !anyEndsAfter(f.undone, cause.sent) {
		return false
	}

	events, err := r.readEvents()
	return err != nil || !slices.ContainsFunc(events, func(e message) bool { return isCredit(e.body, p.credit) })
}

// acceptReceipt records the final receipt for a recorded name, and checks it at once. asked is when it was requested.
func (r *run) acceptReceipt(p person, got receipt, asked time.Time) {
	r.journal.record(func(f *facts) { f.erasures = append(f.erasures, erasure{person: p, completed: time.Now()}) })
	r.abort(r.checkReceipt(p, got, asked))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}

	return b
}
