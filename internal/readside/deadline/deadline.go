// Package deadline sends commands when they are due. A field of a stream's state contains the due time, and the rows of
// the type's list are the only schedule. So nothing is lost when a process ends, and a change of the state is enough to
// move or cancel a deadline.
//
// Rows can lag behind the log by any amount, so a row that is due only shows that its stream may be due. Each command
// names its deadline, and the processor decides the command only if the stream's current state is due.
package deadline

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Deadline sends a command to each stream of a list when the time in a field of its state has come.
type Deadline struct {
	// List contains the streams.
	List *listing.List
	// Field contains the due time.
	Field listing.Field
	// Command is sent to each stream that is due.
	Command proto.Message
}

// Name identifies the deadline, such as "booking.payUntil". The commands' IDs are derived from it.
func (d Deadline) Name() string { return d.List.Type.Name + "." + d.Field.Name }

// Scheduler sends the commands of one deadline. Several processes may run a Scheduler at the same time, because they
// all derive the same ID for a command.
type Scheduler struct {
	Deadline Deadline
	// States reads the list.
	States interface {
		List(context.Context, readstore.StateFilter) (readstore.Found, error)
	}
	// Do signs a command, publishes it, and waits for its outcome.
	Do func(ctx context.Context, c event.Command, aggregate, contentType string, body []byte) (event.Outcome, error)
	// Now returns the current time. Only Run needs it.
	Now    func() time.Time
	Logger *slog.Logger

	// attempts contains the streams that were due in the last sweep, keyed by tenant and ID.
	attempts map[string]attemptState
}

// attemptState records the attempts for a stream that is due. A stream can stay due because its row is behind, or
// because the command changed nothing.
type attemptState struct {
	version event.Version // the version of the stream's row
	decided int           // the number of commands that were decided at this version
	next    time.Time     // the earliest time of the next attempt
}

const (
	// sweepInterval is the interval between two sweeps. A sweep is one pass over the rows that are due.
	sweepInterval = time.Second
	// maxResendDelay is the longest pause before a command that left its stream due is sent again.
	maxResendDelay = time.Minute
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
	failing := false
	for backoff.Sleep(ctx, sweepInterval) == nil {
		err := s.Sweep(ctx, s.Now())
		if err != nil && !failing && ctx.Err() == nil {
			s.Logger.Warn("deadlines cannot be met; trying again", "deadline", s.Deadline.Name(), "error", err)
		}

		failing = err != nil
	}

	return nil
}

// Sweep sends the commands that are due at now. It must not be called concurrently. If a command is not decided, Sweep
// still sends the other commands and returns the first such error. A later sweep sends the command again, with the
// same ID.
func (s *Scheduler) Sweep(ctx context.Context, now time.Time) error {
	body, err := schemas.Marshal(s.Deadline.Command)
	if err != nil {
		return err
	}

	filter := readstore.StateFilter{
		AllTenants: true,
		Sort:       s.Deadline.Field.Name,
		Limit:      pageSize,
		Where:      []readstore.Condition{{Field: s.Deadline.Field, Compare: "<=", Values: []any{now}}},
	}
	var mu sync.Mutex // guards attempts
	attempts := map[string]attemptState{}
	var firstErr error
	for {
		page, err := s.States.List(ctx, filter)
		if err != nil {
			return err
		}

		var sending errgroup.Group // without a context, so that an error does not stop the other commands
		for _, row := range page.Items {
			key := row.Tenant + "/" + row.ID
			attempt := s.attempts[key]
			if attempt.version != row.Version {
				attempt = attemptState{version: row.Version}
			}

			if now.Before(attempt.next) {
				mu.Lock()
				attempts[key] = attempt
				mu.Unlock()
				continue
			}

			sending.Go(func() error {
				err := s.send(ctx, row, attempt.decided, body)
				if err != nil {
					attempt.next = now.Add(commandTimeout)
				} else {
					// The pause doubles with each command that leaves the stream due.
					delay := sweepInterval << min(attempt.decided, maxDoublings)
					attempt.next = now.Add(min(delay, maxResendDelay))
					attempt.decided++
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

		filter.Cursor = page.Cursor
		if filter.Cursor == "" || ctx.Err() != nil {
			s.attempts = attempts
			return firstErr
		}
	}
}

// send publishes the command and waits for its outcome. The processor logs rejections, as for all commands that have
// a cause.
func (s *Scheduler) send(ctx context.Context, row readstore.State, attempt int, body []byte) error {
	deadline := s.Deadline
	// The stream's latest event counts as the cause of the command, so all processes derive the same command ID.
	latest := event.Envelope{
		Tenant:    row.Tenant,
		Boundary:  deadline.List.Type.Boundary,
		Aggregate: deadline.List.Type.Name,
		Stream:    event.StreamID(row.ID),
		Version:   row.Version,
	}
	command := event.Command{
		ID:          reactors.CommandID(deadline.Name(), &latest, attempt),
		Type:        schemas.Name(deadline.Command),
		CausationID: latest.ID(),
		Deadline:    deadline.Field.Name,
	}
	command.SendTo(latest.Address())
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if _, err := s.Do(ctx, command, latest.Aggregate, schemas.ContentTypeProtobuf, body); err != nil {
		return fmt.Errorf("send %s to %s: %w", command.Type, latest.Address(), err)
	}

	return nil
}
