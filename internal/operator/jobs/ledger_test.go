package jobs

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// world is one job, with the recorded operations and the pause of its consumer.
type world struct {
	ledger   *Ledger
	job      Job
	isPaused bool
	calls    int
	// told contains the verbs whose operators have been told that they apply.
	told []Verb
}

var testPause = time.Unix(1, 0)

// operator returns the steps of a verb: it reads the job, records the verb, and applies it if it has won.
func (w *world) operator(name string, verb Verb) []func() {
	op := Operation{Action: Action{ID: name, Verb: verb}, PausedSince: testPause}
	read := func() {
		if (Intent{Verb: verb, Revision: "planned", IsStopped: w.isPaused}).Refusal(w.job) == "" {
			op.Targets = []Target{{Ref: w.job.Ref, NeedsPause: verb == Drop && w.job.State != Dead}}
		}
	}
	apply := func() {
		if len(w.ledger.Won(op)) == 0 {
			return
		}

		w.told = append(w.told, verb)
		w.job.State = map[Verb]State{Retry: Waiting, Drop: Dropped}[verb]
		w.job.Revision = name
	}
	return []func(){read, func() { w.ledger.Add(op) }, apply}
}

// resume returns the steps of a resume, after which the dispatcher attempts the job.
func (w *world) resume() []func() {
	record := func() { w.ledger.Add(Operation{Action: Action{ID: "resume", Verb: Resume}, PausedSince: testPause}) }
	dispatch := func() {
		if w.job.State == Waiting && w.ledger.DropOf(w.job.ID) == nil {
			w.calls++
		}
	}
	return []func(){record, func() { w.isPaused = false }, dispatch}
}

// interleavings returns every order of the steps of some actors, as the numbers of the actors.
func interleavings(remaining [3]int) (orders [][]int) {
	if remaining == [3]int{} {
		return [][]int{nil}
	}

	for actor := range remaining {
		if rest := remaining; rest[actor] > 0 {
			rest[actor]--
			for _, order := range interleavings(rest) {
				orders = append(orders, append(order, actor))
			}
		}
	}

	return orders
}

func TestExactlyOneVerbWinsInEveryInterleaving(t *testing.T) {
	for _, state := range []State{Dead, Waiting} {
		winners := map[Verb]bool{}
		for _, order := range interleavings([3]int{3, 3, 3}) {
			w := &world{ledger: NewLedger(), job: Job{Ref: Ref{"payouts:a", "planned"}, State: state}, isPaused: true}
			actors := [][]func(){w.operator("first", Retry), w.operator("second", Drop), w.resume()}
			for _, actor := range order {
				actors[actor][0]()
				actors[actor] = actors[actor][1:]
			}

			require.Len(t, w.told, 1, "a %s job in the order %v", state, order)
			require.False(t, w.told[0] == Drop && w.calls > 0, "a dropped %s job was called in the order %v", state,
				order)
			winners[w.told[0]] = true
		}

		assert.Len(t, winners, 2, "each verb wins in some order")
	}
}

func TestARepeatedRecordChangesNothing(t *testing.T) {
	ledger := NewLedger()
	op := Operation{Action: Action{ID: "1", Verb: Drop}, Targets: []Target{{Ref: Ref{"payouts:a", "r"}}}}
	ledger.Add(op)
	ledger.Add(op)

	page, err := ledger.Actions(ActionsRequest{}, nil)
	require.NoError(t, err)
	assert.Equal(t, []Action{{ID: "1", Verb: Drop, Applied: 1}}, page.Items)
}

func TestRefusals(t *testing.T) {
	for want, tc := range map[string]struct {
		intent Intent
		job    Job
	}{
		"has been dropped": {Intent{Verb: Retry}, Job{State: Dropped}},
		"has changed":      {Intent{Verb: Drop, Revision: "old"}, Job{State: Dead}},
		"earlier job":      {Intent{Verb: Retry}, Job{State: Blocked}},
		"needs a review":   {Intent{Verb: Retry}, Job{State: Dead, NeedsReview: true}},
		"consumer pause":   {Intent{Verb: Drop}, Job{State: Blocked}},
		"an erasure":       {Intent{Verb: Drop}, Job{State: Dead, Subject: Subject{Type: personal.ForgottenType}}},
	} {
		assert.Contains(t, tc.intent.Refusal(tc.job), want)
	}
}

// IDs are durable. The expected value is from Python's hashlib and base64.
func TestNewID(t *testing.T) {
	id, err := ParseID("payouts:gohod7mqptq3i3ky")
	require.NoError(t, err)
	assert.Equal(t, id, NewID("payouts", "order/o-1/3@5"))
}

func TestAnActionNamesItsFirstStreams(t *testing.T) {
	ledger := NewLedger()
	add := func(id string, streams ...event.StreamKey) {
		op := Operation{Action: Action{ID: id, Verb: Retry}}
		for i, stream := range streams {
			ref := Ref{ID: ID(fmt.Sprint(id, i))}
			op.Targets = append(op.Targets, Target{Ref: ref, Subject: Subject{Log: "order", Stream: stream}})
		}

		ledger.Add(op)
	}
	add("few", "a", "a", "", "acme/b")
	add("many", "a", "b", "c", "d", "e", "f", "g")

	page, err := ledger.Actions(ActionsRequest{}, nil)
	require.NoError(t, err)
	many, few := page.Items[0], page.Items[1]
	assert.Equal(t, []string{"order/a", "acme/order/b"}, few.Streams)
	assert.False(t, few.MoreStreams)
	assert.Len(t, many.Streams, 5)
	assert.True(t, many.MoreStreams)
	assert.Equal(t, event.Address{Tenant: "acme", Aggregate: "order", Stream: "b"}, ParseStreamName(few.Streams[1]))
}
