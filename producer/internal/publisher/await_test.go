package publisher

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestEventsOfAnotherCause(t *testing.T) {
	const confirmed = "booking.v1.Confirmed"
	outcome := func(tenant string, refs ...event.Ref) wire.Outcome {
		return wire.Outcome{Kind: event.Accepted, Tenant: tenant, Aggregate: "booking", Stream: "b", Events: refs}
	}
	ref := func(aggregate string, id event.StreamID, version event.Version, typ string) event.Ref {
		return event.Ref{Aggregate: aggregate, Stream: id, Version: version, Type: typ}
	}
	own := outcome("acme", ref("booking", "b", 3, "booking.v1.Held"), ref("concert", "c", 3, "booking.v1.SeatsTaken"))
	until := endCondition{Until: transport.Until{Events: []string{confirmed}, Types: []*aggregates.Type{
		{Name: "booking", Appended: []string{confirmed}, AwaitAnyCause: true},
		{Name: "concert", Appended: []string{confirmed}},
	}}}
	rejection := outcome("acme")
	rejection.Kind = event.Rejected

	for name, test := range map[string]struct {
		other wire.Outcome
		ends  bool
	}{
		"a later event":             {outcome("acme", ref("booking", "b", 4, confirmed)), true},
		"an earlier event":          {outcome("acme", ref("booking", "b", 2, confirmed)), false},
		"another event type":        {outcome("acme", ref("booking", "b", 4, "booking.v1.Held")), false},
		"another stream":            {outcome("acme", ref("booking", "x", 4, confirmed)), false},
		"another tenant":            {outcome("globex", ref("booking", "b", 4, confirmed)), false},
		"a type without the option": {outcome("acme", ref("concert", "c", 4, confirmed)), false},
		"a rejection":               {rejection, false},
	} {
		t.Run(name, func(t *testing.T) {
			var ws waiters
			ws.mu.followers = map[string][]*follower{}
			f := &follower{events: until.eventsOfAnyCause(), notify: make(chan struct{}, 1)}
			ws.follow(f, anyStream)
			ws.deliver(test.other)

			_, ended := until.findEnd(t.Context(), own, ws.take(f))
			assert.Equal(t, test.ends, ended)
		})
	}
}

func TestAwaitAsksAgainIfTheHistoryWasBehind(t *testing.T) {
	own := wire.Outcome{Kind: event.Accepted, Aggregate: "booking", Stream: "b", Events: []event.Ref{{Version: 1}}}
	expiry := own
	expiry.Events = []event.Ref{{Type: "booking.v1.Canceled", Version: 2}}
	hasCaughtUp := false
	until := endCondition{Until: transport.Until{
		Events:  []string{"booking.v1.Canceled"},
		Types:   []*aggregates.Type{{Name: "booking", AwaitAnyCause: true}},
		Visible: func(context.Context, wire.Outcome) bool { return hasCaughtUp },
		History: func(context.Context, wire.Outcome, []string) ([]wire.Outcome, error) {
			hasCaughtUp = true
			return []wire.Outcome{expiry}, nil
		},
	}}
	f := &follower{notify: make(chan struct{}, 1)}
	f.add(expiry)

	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	last, err := (&KafkaTransport{lifetime: t.Context()}).awaitEnd(ctx, own, f, &until)
	assert.NoError(t, err)
	assert.Equal(t, expiry.Events, last.Events)
}

func TestOnlyAFinalRejectionEndsTheWait(t *testing.T) {
	own := wire.Outcome{Kind: event.Accepted, Aggregate: "booking", Stream: "b", Events: []event.Ref{{Version: 1}}}
	for name, test := range map[string]struct {
		rejection wire.Outcome
		ends      bool
	}{
		"a reactor's command":     {wire.Outcome{Reactor: "seats"}, true},
		"a dead-lettered command": {wire.Outcome{Reactor: "seats", DeadLettered: true}, false},
		"a subscriber's command":  {wire.Outcome{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var ws waiters
			ws.mu.followers = map[string][]*follower{}
			f := &follower{notify: make(chan struct{}, 1)}
			ws.follow(f, anyStream)
			test.rejection.Kind = event.Rejected
			test.rejection.Origin = "booking/b/1"
			ws.deliver(test.rejection)

			_, ended := new(endCondition).findEnd(t.Context(), own, ws.take(f))
			assert.Equal(t, test.ends, ended)
		})
	}
}
