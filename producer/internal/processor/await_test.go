package processor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Await waits for the outcome that follows from a command. Here, a deposit causes a reactor to send a command to
// another account.
func TestAwait(t *testing.T) {
	l, keys := newTestEnv(t, 2), signature.Unkeyed()
	l.startProcessor(func(c *Config) { c.Principals = keys })
	// As in a system with several processes, another publisher sends the follow-up commands.
	p, other := l.publisher(), l.publisher()
	until := transport.Until{Events: []string{"account.v1.Changed"}}
	// await sends a deposit, whose own event does not end the wait, and calls follow with the origin that the follow-up
	// commands must have.
	await := func(id string, follow func(origin string)) (first, last wire.Outcome, err error) {
		ctx, cancel := context.WithCancel(l.context(30 * time.Second))
		defer cancel()
		u := until
		u.Visible = func(_ context.Context, o wire.Outcome) bool {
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
		c.Cause = wire.Cause{Reactor: "r", Event: event.Position{Aggregate: "account"}}
		l.do(other, signed(t, keys, who, time.Now(), c, amount(5)), amount(5))
	}
	first, last, err := await("c-1", func(origin string) {
		send(reactors, "theirs", "deposit", "account/from/99") // the same correlation ID, but another cause
		send(ada, "forged", "deposit", origin)
		send(reactors, "broken", "panic", origin) // dead-lettered, so its outcome is not final
		send(reactors, "to", "deposit", origin)
	})
	if err != nil || first.Stream != "from" || last.Stream != "to" || state(t, last).Balance != 5 ||
		string(last.Bodies[0].Data) != `{"delta":5}` {
		t.Errorf("got %+v, %+v, %v, want the deposit and then the reactor's deposit", first, last, err)
	}

	first, last, err = await("c-2", func(origin string) { send(reactors, "poor", "withdraw", origin) })
	if err != nil || first.Kind != event.Accepted || last.Kind != event.Rejected || last.Code != "insufficient_funds" {
		t.Errorf("rejected follow-up: got %+v, %+v, %v, want Accepted and then Rejected", first, last, err)
	}

	if first, last, err = await("c-3", nil); !errors.Is(err, event.ErrOutcomeUnknown) || first.Kind != event.Accepted ||
		last.Kind != 0 {
		t.Errorf("nothing follows: got %+v, %+v, %v, want Accepted and ErrOutcomeUnknown", first, last, err)
	}

	// A repeated command also finds the follow-up of the original command, as soon as the read model contains it.
	calls := 0
	until.History = func(_ context.Context, repeat wire.Outcome, _ []string) ([]wire.Outcome, error) {
		calls++
		if calls == 1 {
			return nil, event.ErrUnavailable
		}

		return []wire.Outcome{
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
		t.Errorf("repeated: got %+v, %+v, %v, want a replay and the earlier follow-up", first, last, err)
	}

	withdraw := command("poor", "withdraw")
	if first, last, err = p.Await(l.context(30*time.Second), withdraw, "account", record.JSON, amount(1),
		until); err != nil || first.Kind != event.Rejected || last.Kind != 0 {
		t.Errorf("rejected command: got %+v, %+v, %v, want Rejected and no follow-up", first, last, err)
	}
}
