package deadline

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// appendingStream is a stream whose deadline command appends an event. Like the processor, it rejects an event that
// leaves the deadline unchanged.
type appendingStream struct {
	version      event.Version
	due, updated time.Time
	now          time.Time
	// move returns the time of the deadline after the event.
	move func(due, now time.Time) time.Time
	logs strings.Builder
	// frozenAt is the version of the row if the list is behind, and otherwise 0.
	frozenAt event.Version
}

func (s *appendingStream) Due(
	context.Context, listing.Field, time.Time, string, int,
) (found readstore.Page[readstore.DueStream], err error) {
	if !s.due.After(s.now) {
		version := cmp.Or(s.frozenAt, s.version)
		found.Items = []readstore.DueStream{{ID: "o-1", Version: version, Due: s.due, Updated: s.updated}}
	}

	return found, nil
}

func (s *appendingStream) do(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
	if s.move(s.due, s.now).Equal(s.due) {
		return wire.Outcome{Kind: event.Rejected, Code: wire.CodeDeadlineUnchanged, Version: s.version}, nil
	}

	s.version++
	s.due = s.move(s.due, s.now)
	s.updated = s.now
	return wire.Outcome{Kind: event.Accepted, Version: s.version, Events: make([]event.Ref, 1)}, nil
}

// newProcess returns a Scheduler for the stream.
func (s *appendingStream) newProcess(t *testing.T) *Scheduler {
	scheduler := keeper(t, &world{})
	scheduler.States = s
	scheduler.Do = s.do
	scheduler.Logger = slog.New(slog.NewTextHandler(&s.logs, nil))
	return scheduler
}

// run lets the processes sweep in turn for a number of seconds, and returns the number of appended events.
func (s *appendingStream) run(t *testing.T, seconds int, processes ...*Scheduler) int {
	before := s.version
	for range seconds {
		s.now = s.now.Add(time.Second)
		for _, scheduler := range processes {
			require.NoError(t, scheduler.Sweep(t.Context(), s.now))
		}
	}

	return int(s.version - before)
}

func TestCommandThatLeavesItsDeadline(t *testing.T) {
	newStream := func(move func(due, now time.Time) time.Time) *appendingStream {
		return &appendingStream{version: 1, due: now.Add(-10 * time.Hour), now: now, move: move}
	}
	unchanged := func(due, _ time.Time) time.Time { return due }

	t.Run("is reported at once, and only once", func(t *testing.T) {
		stream := newStream(unchanged)
		process := stream.newProcess(t)
		stream.run(t, 2, process)
		require.Contains(t, stream.logs.String(), "streams stay due")
		stream.run(t, 600, process)
		require.Equal(t, 1, strings.Count(stream.logs.String(), "streams stay due"))
	})
	t.Run("is not sent again while the list is behind", func(t *testing.T) {
		stream := newStream(func(_, now time.Time) time.Time { return now })
		stream.frozenAt = stream.version
		require.Equal(t, 1, stream.run(t, 600, stream.newProcess(t)))
	})
	for name, move := range map[string]func(due, now time.Time) time.Time{
		"the current time":    func(_, now time.Time) time.Time { return now },
		"half a second later": func(_, now time.Time) time.Time { return now.Add(time.Second / 2) },
		"a nanosecond later":  func(due, _ time.Time) time.Time { return due.Add(1) },
		"alternating times":   func(due, _ time.Time) time.Time { return time.Unix(due.Unix()^4, 0) },
	} {
		t.Run("at "+name+" is slowed down and reported", func(t *testing.T) {
			stream := newStream(move)
			require.Less(t, stream.run(t, 600, stream.newProcess(t)), 20)
			require.Contains(t, stream.logs.String(), "streams stay due")
		})
	}

	t.Run("centuries behind is reported once", func(t *testing.T) {
		stream := newStream(func(due, _ time.Time) time.Time { return due.AddDate(0, 0, 1) })
		stream.due = time.Time{}.AddDate(1, 0, 0)
		stream.run(t, 600, stream.newProcess(t))
		require.Equal(t, 1, strings.Count(stream.logs.String(), "streams stay due"))
	})
	t.Run("at a later time catches up without a pause", func(t *testing.T) {
		stream := newStream(func(due, _ time.Time) time.Time { return due.Add(time.Hour) })
		require.Equal(t, 11, stream.run(t, 11, stream.newProcess(t)))
		require.Empty(t, stream.logs.String())
	})
}

func TestAFailedCommandIsReportedAtOnce(t *testing.T) {
	stream := &appendingStream{version: 1, due: now, now: now}
	process := stream.newProcess(t)
	process.Do = func(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Rejected, Code: wire.CodeInternal}, nil
	}
	stream.run(t, 2, process)
	require.Contains(t, stream.logs.String(), "streams stay due")
}

func TestADeadlineIsMetSoonAfterAReleaseMismatch(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	attempt := attemptState{repeats: maxDoublings}
	attempt.addOutcome(&wire.Outcome{Kind: event.Invalid, Code: wire.CodeStreamTooNew}, now)
	require.True(t, attempt.maySend(now.Add(10*time.Second)))
}

func TestADeadlineWaitsForALegalHoldWithoutFailing(t *testing.T) {
	stream := &appendingStream{version: 1, due: now, now: now}
	process := stream.newProcess(t)
	sent := 0
	process.Do = func(context.Context, wire.Command, string, string, []byte) (wire.Outcome, error) {
		sent++
		return wire.Outcome{Kind: event.Denied, Code: wire.CodeLegalHold}, nil
	}
	stream.run(t, 600, process)
	require.Equal(t, 10, sent, "once a minute")
	require.Empty(t, stream.logs.String())
}
