package deadline

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// world has rows that are due, one per page, and accepts commands.
type world struct {
	mu   sync.Mutex
	rows []readstore.DueStream
	// asked is the time of the last query.
	asked time.Time
	sent  []wire.Command
	// undecided is the stream whose commands are not decided.
	undecided event.StreamID
}

func (w *world) Due(
	_ context.Context, _ listing.Field, now time.Time, cursor string, _ int,
) (p readstore.Page[readstore.DueStream], err error) {
	w.asked = now
	at := len(cursor)
	if at < len(w.rows) {
		p.Items = w.rows[at : at+1]
	}
	if at+1 < len(w.rows) {
		p.Cursor = cursor + "x"
	}

	return p, nil
}

func (w *world) Do(_ context.Context, c wire.Command, _, _ string, _ []byte) (wire.Outcome, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.Stream == w.undecided {
		return wire.Outcome{}, event.ErrUnavailable
	}

	w.sent = append(w.sent, c)
	return wire.Outcome{}, nil
}

func (w *world) take() (streams []event.StreamID, ids []string) {
	for _, c := range w.sent {
		streams = append(streams, c.Stream)
		ids = append(ids, c.ID)
	}

	w.sent = nil
	return streams, ids
}

func keeper(t *testing.T, w *world) *Scheduler {
	t.Helper()
	order, _ := shoptest.Lookup("order")
	l, err := listing.New(order, listing.Options{Deadlines: []string{"placedAt"}})
	if err != nil {
		t.Fatal(err)
	}

	return &Scheduler{
		Deadline: Deadline{
			Type: l.Type, Path: l.Deadlines[0].Name, Command: &orderv1.CancelOrder{}, List: l, Field: l.Deadlines[0],
		},
		States:     w,
		Do:         w.Do,
		CheckPause: func(context.Context) error { return nil },
		Logger:     slog.New(slog.DiscardHandler),
	}
}

var now = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// A stream that is due gets one command. While it stays due, it gets more, at growing intervals and with new IDs;
// with the same ID, it would only get the first one's outcome again.
func TestSweep(t *testing.T) {
	w := &world{rows: []readstore.DueStream{{ID: "o-1", Version: 1}, {ID: "o-2", Version: 4}}}
	k := keeper(t, w)
	sweep := func(after time.Duration, want ...event.StreamID) (ids []string) {
		t.Helper()
		if err := k.Sweep(t.Context(), now.Add(after)); err != nil {
			t.Fatal(err)
		}

		streams, ids := w.take()
		if !slices.Equal(streams, want) {
			t.Errorf("after %v commands go to %v, want %v", after, streams, want)
		}

		return ids
	}
	first := sweep(0, "o-1", "o-2")
	if !w.asked.Equal(now) {
		t.Errorf("the sweep asks for the streams that are due at %v, want %v", w.asked, now)
	}

	sweep(sweepInterval / 2)
	second := sweep(sweepInterval, "o-1", "o-2")
	sweep(2 * sweepInterval)
	if first[0] == second[0] || first[0] == first[1] {
		t.Errorf("the IDs are %v, then %v", first, second)
	}

	w.rows[0].Version++ // a new deadline, which has passed, too
	sweep(2*sweepInterval, "o-1")
	w.rows = nil
	sweep(time.Hour)
	if len(k.attempts) != 0 {
		t.Errorf("it still remembers %v", k.attempts)
	}

	again := keeper(t, w) // another process
	w.rows = []readstore.DueStream{{ID: "o-1", Version: 1}}
	if err := again.Sweep(t.Context(), now); err != nil {
		t.Fatal(err)
	}

	if _, ids := w.take(); !slices.Equal(ids, first[:1]) {
		t.Errorf("two processes send %v and %v", first[:1], ids)
	}
}

// A row may be stale, so the processor must be told which field to check.
func TestCommandsNameTheirDeadline(t *testing.T) {
	w := &world{rows: []readstore.DueStream{{ID: "o-1", Version: 1}}}
	if err := keeper(t, w).Sweep(t.Context(), now); err != nil {
		t.Fatal(err)
	}

	if got := w.sent[0].Deadline; got != "placedAt" {
		t.Errorf("the command has the deadline %q, want placedAt", got)
	}
}

func TestSweepAfterAFailure(t *testing.T) {
	w := &world{rows: []readstore.DueStream{{ID: "o-1", Version: 1}, {ID: "o-2", Version: 1}}, undecided: "o-1"}
	k := keeper(t, w)
	if err := k.Sweep(t.Context(), now); !errors.Is(err, event.ErrUnavailable) {
		t.Fatal(err)
	}

	if streams, _ := w.take(); !slices.Equal(streams, []event.StreamID{"o-2"}) {
		t.Errorf("beside one that cannot be decided, commands go to %v", streams)
	}

	w.undecided = ""
	if err := k.Sweep(t.Context(), now.Add(commandTimeout)); err != nil {
		t.Error(err)
	}

	_, ids := w.take()
	if first := causation.DeadlineID("order.placedAt", &event.Envelope{
		Aggregate: "order",
		Stream:    "o-1",
		Version:   1,
	}, 0); ids[0] != first {
		t.Errorf("the command without an outcome is sent again as %s, not %s", ids[0], first)
	}
}

// An import pauses a deadline, and then at once sends rows that are overdue.
func TestASweepSendsNothingForRowsThatFollowAPause(t *testing.T) {
	w := &world{rows: []readstore.DueStream{{ID: "o-1", Version: 1}}}
	k := keeper(t, w)
	k.CheckPause = func(context.Context) error {
		if w.asked.IsZero() {
			return nil // The pause begins just before the rows are read.
		}

		return event.ErrUnavailable
	}

	if err := k.Sweep(t.Context(), now); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("the sweep returns %v, want the error of the pause", err)
	}
	if len(w.sent) > 0 {
		t.Errorf("a paused deadline has sent %v", w.sent)
	}
}
