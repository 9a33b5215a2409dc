//go:build integration || full

package random_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// journal records what callers and operators have done, and what they were told. The laws derive their expectations
// from it.
type journal struct {
	mu      sync.Mutex
	entries facts
}

// facts is the content of the journal.
type facts struct {
	calls    []call
	people   []person
	erasures []erasure
	// abortedCommands has the IDs of the commands whose sender aborts its Kafka transaction.
	abortedCommands []string
	// openErasures is the number of callers who wait for a final receipt.
	openErasures int
	// erasureEndedAt is when the last of these callers has stopped waiting.
	erasureEndedAt time.Time
	// reactorBlamedAt is when the last receipt was requested that is pending because of the reactor.
	reactorBlamedAt time.Time
	// waivers are the rejected commands of consumers that the operator has dropped.
	waivers []waiver
	// hasResentDeposits is true once the owner of the inbound topic has sent its records again.
	hasResentDeposits bool
	// skips counts the events and records that seeks have said they would skip, by consumer.
	skips map[string]int
	// repairs has an element for each job in each request to retry or drop.
	repairs []repair
	// undone has the periods from the beginning of a backup to the end of its restore.
	undone []period
	// replacements has the periods in which the database was replaced.
	replacements []period
	// databaseLost is true from a loss of the database to the next restore.
	databaseLost bool
	// disturbanceEndedAt is when the last step has ended that is not traffic.
	disturbanceEndedAt time.Time
	// performed contains the names of the actions that have begun.
	performed map[string]bool
}

func newJournal() *journal {
	return &journal{entries: facts{skips: map[string]int{}, performed: map[string]bool{}}}
}

func (j *journal) record(change func(*facts)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.entries)
}

// read returns a copy of the facts.
func (j *journal) read() facts {
	j.mu.Lock()
	defer j.mu.Unlock()
	f := j.entries
	f.calls = slices.Clone(f.calls)
	f.undone = slices.Clone(f.undone)
	f.replacements = slices.Clone(f.replacements)
	f.repairs = slices.Clone(f.repairs)
	f.skips = maps.Clone(f.skips)
	f.performed = maps.Clone(f.performed)
	return f
}

// call is a command that was sent over HTTP or with a service key, or a record of the inbound topic.
type call struct {
	stream stream
	// event is the event that the command appends if it is accepted.
	event body
	// sent is a time before the first attempt.
	sent time.Time
	// accepted is when the caller was told that the command has taken effect, or zero.
	accepted time.Time
	// refused is true if the command was sent only once, and was refused.
	refused bool
	// refusal is the code of the last response, if that response did not accept the command.
	refusal string
	// submission is nil unless the call is a command that was sent over HTTP.
	submission *submission
	// deposit is nil unless the call is a record of the inbound topic.
	deposit *bank.Deposit
}

// body is an event of the bank.
type body interface {
	proto.Message
	GetRef() string
}

// person is a subject with a name that occurs nowhere else. Both tenants use the same IDs.
type person struct {
	tenant, id string
	// cause is the ref of the call that brings the name into the system.
	cause string
	// credit is the ref of the credit that has the name.
	credit string
	// payer is true for the payer of a payout.
	payer bool
}

// namePrefix begins every name. A name is one word in lower case, so that a search index contains it unchanged.
const namePrefix = "zq"

func (p person) name() string { return fmt.Sprint(namePrefix, p.tenant, p.id, "z") }

// erasure is a request to erase a person, or its complete receipt.
type erasure struct {
	person person
	// completed is when the receipt arrived. It is zero in a request.
	completed time.Time
}

// waiver is an operator's decision that a consumer's rejected command is not to be carried out.
type waiver struct {
	consumer, ref string
	// decided is a time after the drop of its dead letter.
	decided time.Time
}

// queue identifies dead letters: those of a stream, or that of an inbound record with the given key.
type queue struct{ consumer, subject string }

// period has not ended if its field to is zero.
type period struct{ from, to time.Time }

func (p period) endsAfter(t time.Time) bool { return p.to.IsZero() || p.to.After(t) }

// anyEndsAfter reports whether one of the periods has lasted beyond t.
func anyEndsAfter(periods []period, t time.Time) bool {
	return slices.ContainsFunc(periods, func(p period) bool { return p.endsAfter(t) })
}

// stands reports whether a response was given at that time, and no restore may have undone what it reports.
func (f facts) stands(response time.Time) bool {
	contains := func(p period) bool { return p.from.Before(response) && p.endsAfter(response) }
	return !response.IsZero() && !slices.ContainsFunc(f.undone, contains)
}

// performedAny reports whether one of the actions has begun.
func (f facts) performedAny(actions ...string) bool {
	return slices.ContainsFunc(actions, func(name string) bool { return f.performed[name] })
}

// wasInterrupted reports whether one of the interruptions has begun.
func (f facts) wasInterrupted() bool { return f.performedAny(namesOf(interruptions)...) }

// mayDelayCommands reports whether a command can reach Kafka long after its attempt has begun.
func (f facts) mayDelayCommands() bool {
	return f.performedAny("freeze", "freeze-in-commit", "freeze-in-handover", "cut-kafka", "broker")
}

// drops counts the jobs whose effects an operator may have given up. Forgeries and duplicates have no effects.
func (f facts) drops() map[queue]int {
	counts := map[queue]int{}
	counted := map[jobs.ID]bool{}
	for _, r := range f.repairs {
		if r.mayHaveDropped() && !r.job.NeedsReview && !isLateDuplicate(r.job) && !counted[r.job.ID] {
			counted[r.job.ID] = true
			counts[queueOf(r.job)]++
		}
	}

	return counts
}

// givenUp counts the events of a consumer that may have been skipped or dropped.
func (f facts) givenUp(consumer string) int {
	total := f.skips[consumer]
	for q, count := range f.drops() {
		if q.consumer == consumer {
			total += count
		}
	}

	return total
}

func (f facts) peopleOf(tenant string) []person {
	return slices.DeleteFunc(slices.Clone(f.people), func(p person) bool { return p.tenant != tenant })
}

// wasAsked reports whether the erasure of a person has been requested.
func (f facts) wasAsked(p person) bool {
	return slices.ContainsFunc(f.erasures, func(e erasure) bool { return e.person == p })
}

// isErased reports whether a person has a complete receipt that stands.
func (f facts) isErased(p person) bool {
	return slices.ContainsFunc(f.erasures, func(e erasure) bool { return e.person == p && f.stands(e.completed) })
}

// findCall returns the call whose event has the ref.
func (f facts) findCall(ref string) call {
	for _, c := range f.calls {
		if c.event.GetRef() == ref {
			return c
		}
	}

	return call{}
}

// stream identifies a stream.
type stream struct{ tenant, aggregate, id string }

func account(tenant, id string) stream { return stream{tenant, "account", id} }

func (s stream) String() string { return strings.Join([]string{s.tenant, s.aggregate, s.id}, "/") }

func (s stream) path() string { return "/v1/" + s.aggregate + "s/" + s.id }
