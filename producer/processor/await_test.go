package processor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer"
)

// An account's deposit is followed by a reactor's command to another account.
func TestAwait(t *testing.T) {
	l, keys := newLab(t, 2), principal.Unkeyed()
	l.process(func(c *Config) { c.Principals = keys })
	// As in a system with several processes, another publisher sends what follows.
	p, other := l.publisher(), l.publisher()
	until := producer.Until{Events: []string{"account.v1.Changed"}}
	// await sends a deposit, whose own event does not count, and calls follow with the origin of what follows from it.
	await := func(id string, follow func(origin string)) (first, last event.Outcome, err error) {
		ctx, cancel := context.WithCancel(l.context(30 * time.Second))
		defer cancel()
		u := until
		u.Visible = func(_ context.Context, o event.Outcome) bool {
			if o.Stream == "from" && follow == nil {
				cancel()
			} else if o.Stream == "from" {
				follow(o.Origins()[0])
			}

			return o.Stream != "from"
		}
		c := command("from", "deposit")
		c.ID, c.CorrelationID = id, "shared"
		return p.Await(ctx, c, "account", record.JSON, amount(1), u)
	}
	send := func(who principal.Principal, stream, op, origin string) {
		c := command(stream, op)
		c.Origin = origin
		c.CorrelationID = "shared"
		c.Awaited = true
		c.Cause = event.Cause{Reactor: "r", Event: event.Position{Aggregate: "account"}}
		l.do(other, signed(t, keys, who, time.Now(), c, amount(5)), amount(5))
	}
	first, last, err := await("c-1", func(origin string) {
		send(reactors, "theirs", "deposit", "account/from/99") // the same correlation ID, but another cause
		send(ada, "forged", "deposit", origin)
		send(reactors, "broken", "panic", origin) // it is parked, and so not final
		send(reactors, "to", "deposit", origin)
	})
	if err != nil || first.Stream != "from" || last.Stream != "to" || state(t, last).Balance != 5 ||
		string(last.Bodies[0].Data) != `{"delta":5}` {
		t.Errorf("followed by %+v, %+v, %v", first, last, err)
	}

	first, last, err = await("c-2", func(origin string) { send(reactors, "poor", "withdraw", origin) })
	if err != nil || first.Kind != event.Accepted || last.Kind != event.Rejected || last.Code != "insufficient_funds" {
		t.Errorf("a refusal: %+v, %+v, %v", first, last, err)
	}

	if first, last, err = await("c-3", nil); !errors.Is(err, event.ErrOutcomeUnknown) || first.Kind != event.Accepted ||
		last.Kind != 0 {
		t.Errorf("nothing follows: %+v, %+v, %v", first, last, err)
	}

	// A repeat also finds what followed the first time, as soon as the read model has it.
	asked := 0
	until.History = func(_ context.Context, repeat event.Outcome, _ []string) ([]event.Outcome, error) {
		asked++
		if asked == 1 {
			return nil, event.ErrUnavailable
		}

		return []event.Outcome{
			{Stream: "early", Kind: event.Rejected, CommandID: "c-3"},
			{
				Stream: "past",
				Kind:   event.Accepted,
				Origin: repeat.Origins()[0],
				Events: []event.Ref{{Type: "account.v1.Changed", Version: 1}},
			},
		}, nil
	}
	if first, last, err = await("c-3", func(string) {}); err != nil || !first.Replayed || last.Stream != "past" {
		t.Errorf("repeated: %+v, %+v, %v", first, last, err)
	}

	withdraw := command("poor", "withdraw")
	if first, last, err = p.Await(l.context(30*time.Second), withdraw, "account", record.JSON, amount(1),
		until); err != nil || first.Kind != event.Rejected || last.Kind != 0 {
		t.Errorf("the command itself is refused: %+v, %+v, %v", first, last, err)
	}
}
