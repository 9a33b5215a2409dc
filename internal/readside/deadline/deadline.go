// Package deadline sends commands when they are due. A field of a stream's state has the time, and the rows of the
// type's list are the only record of it. So nothing is lost when a process ends, and changing the state is all it
// takes to move or cancel a deadline.
//
// Rows can lag behind the log by any amount, so they only select candidates. Each command names its deadline, and the
// processor decides the command only if the stream's current state is due.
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
	List    *listing.List
	Field   listing.Field
	Command proto.Message
}

// Name identifies the deadline, such as "booking.payUntil". The commands' IDs are derived from it.
func (d Deadline) Name() string { return d.List.Type.Name + "." + d.Field.Name }

// Scheduler sends the commands of one deadline. Several processes may do so at the same time, because they give a
// command the same ID.
type Scheduler struct {
	Deadline Deadline
	// States reads the list.
	States interface {
		List(context.Context, readstore.StateFilter) (readstore.Found, error)
	}
	// Do signs a command, publishes it, and waits for its outcome.
	Do     func(ctx context.Context, c event.Command, aggregate, contentType string, body []byte) (event.Outcome, error)
	Logger *slog.Logger

	tried map[string]try
}

// try records the attempts for a stream that is due. A stream can stay due because its row is behind, or because the
// command changed nothing.
type try struct {
	version event.Version
	times   int
	next    time.Time
}

const (
	// every is the interval between two sweeps.
	every = time.Second
	// again is the longest pause before a command that left its stream due is sent again.
	again = time.Minute
	// page is how many rows are read at a time, and how many commands are in flight.
	page = 500
	// patience is how long a command may take. A partition that cannot decide delays the others by no more than that.
	patience = 10 * time.Second
)

// Run calls Sweep every second until ctx ends.
func (k *Scheduler) Run(ctx context.Context) error {
	failing := false
	for backoff.Sleep(ctx, every) == nil {
		err := k.Sweep(ctx, time.Now())
		if err != nil && !failing && ctx.Err() == nil {
			k.Logger.Warn("deadlines cannot be met; trying again", "deadline", k.Deadline.Name(), "error", err)
		}

		failing = err != nil
	}

	return nil
}

// Sweep sends the commands that are due at now. It must not be called concurrently. If a command is not decided, the
// others are sent all the same, the first such error is returned, and a later sweep sends the command again, with the
// same ID.
func (k *Scheduler) Sweep(ctx context.Context, now time.Time) error {
	d := k.Deadline
	body, err := schemas.Marshal(d.Command)
	if err != nil {
		return err
	}

	var (
		mu     sync.Mutex
		seen   = map[string]try{}
		failed error
		f      = readstore.StateFilter{
			AllTenants: true,
			Sort:       d.Field.Name,
			Limit:      page,
			Where:      []readstore.Condition{{Field: d.Field, Compare: "<=", Values: []any{now}}},
		}
	)
	for {
		rows, err := k.States.List(ctx, f)
		if err != nil {
			return err
		}

		var sending errgroup.Group // without a context: an error does not stop the others
		for _, row := range rows.Items {
			key := row.Tenant + "/" + row.ID
			t := k.tried[key]
			if t.version != row.Version {
				t = try{version: row.Version}
			}

			if now.Before(t.next) {
				mu.Lock()
				seen[key] = t
				mu.Unlock()
				continue
			}

			sending.Go(func() error {
				err := k.send(ctx, row, t.times, body)
				if err != nil {
					t.next = now.Add(patience)
				} else {
					t.next = now.Add(min(every<<min(t.times, 10), again))
					t.times++
				}

				mu.Lock()
				defer mu.Unlock()
				seen[key] = t
				return err
			})
		}

		if err := sending.Wait(); failed == nil {
			failed = err
		}

		f.Cursor = rows.Cursor
		if f.Cursor == "" || ctx.Err() != nil {
			k.tried = seen
			return failed
		}
	}
}

// send publishes the command and waits for its outcome. The processor logs rejections, as for all commands that have
// a cause.
func (k *Scheduler) send(ctx context.Context, row readstore.State, times int, body []byte) error {
	d := k.Deadline
	latest := event.Envelope{
		Tenant:    row.Tenant,
		Boundary:  d.List.Type.Boundary,
		Aggregate: d.List.Type.Name,
		Stream:    event.StreamID(row.ID),
		Version:   row.Version,
	}
	c := event.Command{
		ID:          reactors.CommandID(d.Name(), &latest, times),
		Type:        schemas.Name(d.Command),
		CausationID: latest.ID(),
	}
	c.Deadline = d.Field.Name
	c.SendTo(latest.Address())
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if _, err := k.Do(ctx, c, latest.Aggregate, schemas.ContentTypeProtobuf, body); err != nil {
		return fmt.Errorf("send %s to %s: %w", c.Type, latest.Address(), err)
	}

	return nil
}
