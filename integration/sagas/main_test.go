//go:build integration || full

// Package sagas_test runs sagas, deadlines and schedules on embedded servers, and compares them with the runtime in
// memory. The tests share a clock, so they do not run in parallel.
package sagas_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/cqrsflowtest"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/testkit/lending"
	lendingv1 "github.com/cqrsflow/cqrsflow/internal/testkit/lending/v1"
	"github.com/cqrsflow/cqrsflow/producer"
)

func TestMain(m *testing.M) { cqrsflowtest.Main(m, cqrsflow.Config{}, parts()...) }

const policies = `@id("users-open-new-accounts")
	permit (principal is User, action == Action::"lending.v1.Open", resource) when { !resource.exists };`

func parts() []cqrsflow.Part {
	journal := subscriber.Spec{Name: "journal", BeginAt: consumers.Start, On: []subscriber.Handler{
		journalOf[*lendingv1.Opened](), journalOf[*lendingv1.Booked](), journalOf[*lendingv1.Bounced](),
		journalOf[*lendingv1.Relayed](), journalOf[*decider.Deleted](), journalOf[*lendingv1.Granted](),
		journalOf[*lendingv1.InstalmentDue](), journalOf[*lendingv1.ArrearsAdded](), journalOf[*lendingv1.Reminded](),
	}}
	own := []cqrsflow.Part{cqrsflow.Tenants(), cqrsflow.Policies(policies), subscriber.Part(journal)}
	return slices.Concat(lending.Parts(), own, schedules())
}

// journal contains the events that the subscriber of that name has got, by their idempotency keys.
var journal = struct {
	sync.Mutex
	events map[string]*event.Recorded
}{events: map[string]*event.Recorded{}}

func journalOf[E proto.Message]() subscriber.Handler {
	return subscriber.On(func(_ context.Context, e *event.Recorded, _ E) error {
		journal.Lock()
		defer journal.Unlock()
		journal.events[e.IdempotencyKey()] = e
		return nil
	})
}

// eventsOf waits until the system is idle, and returns the events of some tenants, each stream's in their order.
func eventsOf(t *testing.T, tenants ...string) (events []*event.Recorded) {
	cqrsflowtest.AwaitIdle(t)
	journal.Lock()
	defer journal.Unlock()
	for _, e := range journal.events {
		if slices.Contains(tenants, e.Tenant) {
			events = append(events, e)
		}
	}

	slices.SortFunc(events, func(a, b *event.Recorded) int { return int(a.Version - b.Version) })
	return events
}

// tenant sends commands in a tenant that only one test uses.
type tenant struct {
	t   *testing.T
	ctx context.Context
}

func newTenant(t *testing.T, name string) tenant {
	return tenant{t: t, ctx: principal.WithTenant(t.Context(), name)}
}

func (in tenant) send[S proto.Message](
	aggregate *decider.Aggregate[S], id event.StreamID, command proto.Message, options ...producer.CommandOption,
) producer.Result[S] {
	in.t.Helper()
	result, err := cqrsflowtest.Client(in.t, aggregate).Do(in.ctx, id, command, options...)
	require.NoError(in.t, err)
	return result
}

// advanceTo moves the clock unless it has passed the time, and waits for all work that is due.
func advanceTo(t *testing.T, to time.Time) {
	cqrsflowtest.Advance(t, max(to.Sub(cqrsflowtest.Now(t)), 0))
	cqrsflowtest.AwaitIdle(t)
}

const day = 24 * time.Hour
