//go:build integration || full

package sagas_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Each tenant is a separate case. All of them take each step together, because waiting for the system takes the time.
const (
	tenantCount = 20
	stepCount   = 24
	// grantEvery limits the steps that grant loans, because the system is stopped at each deadline.
	grantEvery = 6
)

// command is a command of a plan.
type command struct {
	stream event.StreamID
	body   proto.Message
}

func drawCommand(t *rapid.T, step int) command {
	accounts := rapid.SampledFrom([]string{"a", "b", "c", "a", "b", "c", ""})
	loans := rapid.SampledFrom([]string{"k", "l", "m", ""})
	cents := rapid.Int64Range(-100, 300).Draw(t, "cents")
	if step%grantEvery == 1 {
		return command{event.StreamID(rapid.SampledFrom([]string{"k", "l", "m"}).Draw(t, "loan")), &lendingv1.Grant{
			Account: accounts.Draw(t, "account"), Instalment: max(cents, 1),
			Months: rapid.Int32Range(0, 2).Draw(t, "months"),
		}}
	}

	open := &lendingv1.Open{Iban: accounts.Draw(t, "iban")}
	transfer := &lendingv1.Transfer{To: accounts.Draw(t, "to"), Cents: cents}
	bodies := []proto.Message{
		open, open, &lendingv1.Book{Cents: cents}, &lendingv1.Book{Cents: 500}, transfer, transfer,
		&lendingv1.Relay{Hops: rapid.Int32Range(0, lending.MaxReactions+1).Draw(t, "hops")},
	}
	if step%grantEvery == 3 { // A refusal sets a deadline, too.
		bodies = append(bodies, &lendingv1.Collect{Loan: loans.Draw(t, "loan"), Cents: 1000}, &lendingv1.Close{})
	}

	id := rapid.SampledFrom([]event.StreamID{"a", "b", "c"}).Draw(t, "stream")
	return command{id, rapid.SampledFrom(bodies).Draw(t, "body")}
}

// twins are the real system and the runtime in memory.
type twins struct {
	t      *testing.T
	memory *cqrsflowtest.Memory
}

// send sends a command to both, and requires the same result.
func (both twins) send[S proto.Message](aggregate *decider.Aggregate[S], tenant string, c command) {
	now := both.memory.Now()
	_, want := cqrsflowtest.Client(both.t, aggregate).
		Do(principal.WithTenant(both.t.Context(), tenant), c.stream, c.body, producer.WithTime(now))
	got := both.memory.Try(aggregate, event.StreamID(tenant+"/")+c.stream, c.body)
	require.Equal(both.t, rejectionIn(want), rejectionIn(got), "%s/%s %T: %v", tenant, c.stream, c.body, c.body)
}

func rejectionIn(err error) string {
	if rejection, isRejection := errors.AsType[*event.Rejection](err); isRejection {
		return rejection.Code
	}

	return fmt.Sprint(err)
}

// advanceTo stops the real system at each time at which the runtime has events, so that no sagas overlap.
func (both twins) advanceTo(to time.Time) {
	before := len(both.memory.Delivered("journal"))
	both.memory.AdvanceTo(to)
	var stops []time.Time
	for _, e := range both.memory.Delivered("journal")[before:] {
		stops = append(stops, e.RecordedTime)
	}

	for _, stop := range slices.CompactFunc(append(stops, to), time.Time.Equal) {
		advanceTo(both.t, stop)
	}
}

// byStream describes the events of each stream. A recorded time is only its date, because the real clock keeps running.
func byStream(events []*event.Recorded) map[string][]string {
	streams := map[string][]string{}
	for _, e := range events {
		effective := e.Time.Format(time.RFC3339Nano)
		if _, hasFiringTime := e.Body.(*lendingv1.Reminded); hasFiringTime {
			effective = e.Time.Format(time.DateOnly)
		}

		name := e.Address().String()
		streams[name] = append(streams[name], fmt.Sprintln(e.Version, e.Type, e.Body, effective,
			e.RecordedTime.Format(time.DateOnly), e.Principal, e.Reactions, e.Origin, e.Transaction, e.LastOfCommand))
	}

	return streams
}

func TestMemoryHasTheEventsOfARealSystem(t *testing.T) {
	random := faults.Random(t)
	var tenants []string
	for i := range tenantCount {
		tenants = append(tenants, fmt.Sprint("case", i))
	}

	start := cqrsflowtest.Now(t).UTC().Truncate(day).Add(day + time.Hour)
	both := twins{t: t, memory: cqrsflowtest.InMemory(t, start, parts()...)}
	for step := range stepCount {
		// Each step has its own time of day, so no two deadlines of a tenant are due together.
		both.advanceTo(start.Add(time.Duration(step) * (4*day + 30*time.Minute)))
		commands := rapid.Custom(func(t *rapid.T) command { return drawCommand(t, step) })
		for _, tenant := range tenants {
			c := commands.Example(random.Int())
			if _, isGrant := c.body.(*lendingv1.Grant); isGrant {
				both.send(lending.Loans, tenant, c)
			} else {
				both.send(lending.Accounts, tenant, c)
			}
		}

		cqrsflowtest.AwaitIdle(t)
	}

	events := both.memory.Delivered("journal")
	assert.Equal(t, byStream(eventsOf(t, tenants...)), byStream(events))

	counts := map[string]int{}
	for _, e := range events {
		counts[e.Type]++
	}

	t.Log("events:", counts, "dead jobs:", len(both.memory.DeadJobs()))
	assert.Positive(t, counts["lending.v1.Reminded"], "no saga has run to its end")
}
