// Package deadline sends commands when they are due. A field of a stream's state contains the due time, and the rows of
// the type's list are the only schedule. So nothing is lost when a process ends, and a change of the state is enough to
// move or cancel a deadline.
//
// Rows can lag behind the log by any amount, so a row that is due only shows that its stream may be due. Each command
// names its deadline, and the processor decides the command only if the stream's current state is due.
//
// The clocks of the process and of PostgreSQL must agree that a row is due, so one wrong clock can delay work, but
// cannot start it early.
//
// Commands with a future time would have to be found again when a deadline moves.
package deadline

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Deadline is a deadline with the list in which its streams are found.
type Deadline struct {
	aggregates.Deadline
	List *listing.List
	// Field contains the due time. It is one of List.Deadlines.
	Field listing.Field
}

// Scheduler sends the commands of one deadline. Several processes may run a Scheduler at the same time, because they
// all derive the same ID for a command.
type Scheduler struct {
	Deadline Deadline
	// States reads the list.
	States interface {
		Due(
			ctx context.Context, deadline listing.Field, now time.Time, cursor string, limit int,
		) (readstore.Page[readstore.DueStream], error)
	}
	// Do signs a command, publishes it, and waits for its outcome.
	Do func(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// CheckPause returns an error unless the deadline is known not to be paused at the time of the call.
	CheckPause func(context.Context) error
	// Now returns the time up to which deadlines are due. Sweep does not need it.
	Now    func(context.Context) (time.Time, error)
	Logger *slog.Logger

	// attempts contains the streams that were due in the last sweep, keyed by tenant and ID.
	attempts map[string]attemptState
	// status is the result of the last sweep, or nil.
	status atomic.Pointer[Status]
}

// Status describes the last sweep of a Scheduler.
type Status struct {
	// Waiting counts the streams that were due.
	Waiting int
	// Problem is the reason why commands cannot be sent, or why streams stay due after their command. It is usually "".
	Problem string
}

// Status returns the result of the last sweep. It is safe for concurrent use.
func (s *Scheduler) Status() Status {
	if status := s.status.Load(); status != nil {
		return *status
	}

	return Status{}
}

// HasDue reports whether a stream is due now, which Status shows only after the next sweep. It is safe for concurrent
// use.
func (s *Scheduler) HasDue(ctx context.Context) (bool, error) {
	now, err := s.Now(ctx)
	if err != nil {
		return false, err
	}

	page, err := s.States.Due(ctx, s.Deadline.Field, now, "", 1)
	return len(page.Items) > 0, err
}

// publishStatus sets the status after a sweep, whose error may be nil.
func (s *Scheduler) publishStatus(sweepErr error) {
	status := &Status{Waiting: len(s.attempts)}
	var stuck []string
	for stream, attempt := range s.attempts {
		if attempt.reported {
			stuck = append(stuck, strings.TrimPrefix(stream, "/"))
		}
	}

	if sweepErr != nil {
		status.Problem = sweepErr.Error()
	} else if len(stuck) > 0 {
		status.Problem = fmt.Sprintf("%d streams stay due after the command of their deadline, such as %s; the "+
			"command must be accepted, and its events must clear the field or move it to the future",
			len(stuck), slices.Min(stuck))
	}

	s.status.Store(status)
}

const (
	// sweepInterval is the interval between two sweeps. A sweep is one pass over the rows that are due.
	sweepInterval = time.Second
	// maxResendDelay is the longest pause before a command that left its stream due is sent again.
	maxResendDelay = time.Minute
	// maxMismatchDelay replaces maxResendDelay while the processor runs another release, so that the command is decided
	// soon after the processor has been replaced.
	maxMismatchDelay = 10 * time.Second
	// maxDoublings limits the exponent of that pause, so that the computation cannot overflow.
	maxDoublings = 10
	// pageSize is the number of rows that are read at a time, and the maximum number of commands in flight.
	pageSize = 500
	// commandTimeout limits the wait for an outcome, and thus how long a stalled partition can delay the commands to
	// other partitions.
	commandTimeout = 10 * time.Second
)

// Run calls Sweep every second until ctx ends.
func (s *Scheduler) Run(ctx context.Context) error {
	defer s.status.Store(nil)
	failing := false
	for backoff.Sleep(ctx, sweepInterval) == nil {
		now, err := s.Now(ctx)
		if err == nil {
			err = s.Sweep(ctx, now)
		}

		if err != nil && !failing && ctx.Err() == nil {
			s.Logger.Warn("deadlines cannot be met; trying again", "deadline", s.Deadline.Name(), "error", err)
		}

		failing = err != nil
		s.publishStatus(err)
	}

	return nil
}

// Sweep sends the commands that are due at now. It must not be called concurrently. If a command is not decided, Sweep
// still sends the other commands and returns the first such error. A later sweep sends the command again, with the
// same ID.
func (s *Scheduler) Sweep(ctx context.Context, now time.Time) error {
	body, err := codec.Marshal(s.Deadline.Command)
	if err != nil {
		return err
	}

	var cursor string
	var mu sync.Mutex // guards attempts
	attempts := map[string]attemptState{}
	var firstErr error
	var stuck []string
	for {
		// The pause is checked after the rows are read. So an import need not wait for any process to notice its pause:
		// whoever sees one of its rows also sees the pause.
		page, err := s.States.Due(ctx, s.Deadline.Field, now, cursor, pageSize)
		if err == nil && len(page.Items) > 0 {
			err = s.CheckPause(ctx)
		}
		if err != nil {
			return err
		}

		var sending errgroup.Group // without a context, so that an error does not stop the other commands
		for _, row := range page.Items {
			key := row.Tenant + "/" + row.ID
			attempt := s.attempts[key]
			attempt.observe(row)
			if attempt.needsReport() {
				attempt.reported = true
				stuck = append(stuck, key)
			}

			if !attempt.maySend(now) {
				mu.Lock()
				attempts[key] = attempt
				mu.Unlock()
				continue
			}

			sending.Go(func() error {
				outcome, err := s.send(ctx, row, attempt.decided, body)
				if err != nil {
					attempt.next = now.Add(commandTimeout)
				} else {
					attempt.addOutcome(&outcome, now)
				}

				mu.Lock()
				defer mu.Unlock()
				attempts[key] = attempt
				return err
			})
		}

		err = sending.Wait()
		if firstErr == nil {
			firstErr = err
		}

		cursor = page.Cursor
		if cursor == "" || ctx.Err() != nil {
			s.attempts = attempts
			s.reportStuck(stuck)
			return firstErr
		}
	}
}

// reportStuck logs the streams that stay due although their command was decided. streams may be empty.
func (s *Scheduler) reportStuck(streams []string) {
	if len(streams) > 0 {
		s.Logger.Error("streams stay due after the command of their deadline; its events must clear the field or move "+
			"it to the future, and the list must be up to date",
			"deadline", s.Deadline.Name(), "streams", len(streams), "example", strings.TrimPrefix(streams[0], "/"))
	}
}

// send publishes the command and waits for its outcome. The processor logs rejections, as for all commands that have
// a cause.
func (s *Scheduler) send(
	ctx context.Context, row readstore.DueStream, attempt int, body []byte,
) (wire.Outcome, error) {
	stream := s.Deadline.Type.At(row.Tenant, event.StreamID(row.ID))
	command := causation.DeadlineCommand(s.Deadline.Deadline, stream, row.Version, row.Due, attempt)
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	outcome, err := s.Do(ctx, command, stream.Aggregate, codec.ContentTypeProtobuf, body)
	if err != nil {
		return outcome, fmt.Errorf("send %s to %s: %w", command.Type, stream, err)
	}

	return outcome, nil
}
