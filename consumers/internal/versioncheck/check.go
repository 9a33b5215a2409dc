package versioncheck

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

const (
	// concurrentTasks limits the memory. More than one are useful, because each waits for a server much of the time.
	concurrentTasks = 4
	// progressInterval is the time between two log lines about the progress of a task.
	progressInterval = 10 * time.Second
	retryPause       = time.Second
	// stopTimeout is how long a task may take to end after the time limit, because user code can hang.
	stopTimeout = 15 * time.Second
)

// Checker compares a program with the stored data of a system.
type Checker struct {
	// Logs are the application's aggregate types and boundaries, and Lists their lists.
	Logs  []*aggregates.Type
	Lists []*listing.List
	// Projections are the custom projections.
	Projections []readmodel.Projection
	Indexes     []Index

	// Store has the read models. If it is nil, only the snapshots are compared.
	Store *postgres.Store
	Kafka *kgo.Client
	// Runner is the base configuration of a replay. It also has the prefix and the cipher.
	Runner runner.Config
	Log    *slog.Logger

	// Limit is the time after which the comparisons end.
	Limit time.Duration
	// RequestSnapshots, if set, asks the running processors for a snapshot round.
	RequestSnapshots func(context.Context) error
	// Undeployed names the read models that only `migrate` has filled so far.
	Undeployed []string
	// IsResumed is true if this executable has filled the versions that are not deployed yet.
	IsResumed bool
}

// Index is a search index.
type Index struct {
	readmodel.Projection
	// Documents is nil for a built-in index, which has no code of the application.
	Documents DocumentSource
	IsPaused  bool
}

// DocumentSource visits the documents in a version of an index. Only an index of events calls events.
type DocumentSource func(
	ctx context.Context, db pg.DB, version int, events readmodel.EventBatches, visit func(readmodel.Document) error,
) error

// Check compares the program with the stored data. It fails only if ctx ends, or if the definition of a read model
// conflicts with its active version. That error wraps event.ErrConfig.
func (c Checker) Check(ctx context.Context) (*Result, error) {
	r := &run{Checker: c, deadline: time.Now().Add(c.Limit)}
	r.mu.result = &Result{}
	if err := r.checkDefinitions(ctx); err != nil {
		return nil, err
	}

	var running errgroup.Group
	running.SetLimit(concurrentTasks)
	for _, t := range r.tasks() {
		running.Go(func() error {
			r.runTask(ctx, t)
			return ctx.Err()
		})
	}

	err := running.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.result.sort()
	return r.mu.result, err
}

// run is one check. Its methods can be called concurrently.
type run struct {
	Checker
	deadline time.Time

	mu struct {
		sync.Mutex
		result *Result
	}
}

// task compares one kind of stored data, such as the rows of a list.
type task struct {
	// what names the data for a message, and unit what is counted.
	what, unit string
	compare    func(context.Context, *findings) error
}

// tasks returns the tasks of the check. The states come first, because commands are decided on them.
func (r *run) tasks() (all []task) {
	add := func(what, unit string, compare func(context.Context, *findings) error) {
		all = append(all, task{what, unit, compare})
	}
	for _, log := range r.Logs {
		add("the snapshots of "+log.Name, "snapshots", func(ctx context.Context, f *findings) error {
			return r.compareSnapshots(ctx, f, log)
		})
	}

	if r.Store == nil {
		return all
	}

	for _, list := range r.Lists {
		add("the list "+list.Name(), "rows", func(ctx context.Context, f *findings) error {
			return r.compareList(ctx, f, list)
		})
		add("the states in the former version of the list "+list.Name(), "rows",
			func(ctx context.Context, f *findings) error { return r.compareFormerList(ctx, f, list) })
	}

	for _, projection := range r.Projections {
		add("the projection "+projection.Model.Name(), "rows", func(ctx context.Context, f *findings) error {
			return r.compareProjection(ctx, f, projection)
		})
	}

	for _, index := range r.Indexes {
		add("the index "+index.Model.Name(), "documents", func(ctx context.Context, f *findings) error {
			return r.compareIndex(ctx, f, index)
		})
	}

	return all
}

// runTask adds the findings of a task to the result. It begins the task again after an outage of a server.
func (r *run) runTask(ctx context.Context, t task) {
	limited, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	for lastWait := ""; ; {
		f := newFindings(t, r.Log)
		timeout := max(0, time.Until(r.deadline)) + stopTimeout
		_, err := usercode.Call(ctx, timeout, func(context.Context) (struct{}, error) {
			return struct{}{}, t.compare(limited, f)
		})
		err = usercode.RedactError(err)
		if err != nil && limited.Err() == nil && isTemporary(err) {
			if err.Error() != lastWait {
				r.Log.Warn("waiting", "what", t.what, "error", err)
			}

			lastWait = err.Error()
			if backoff.Sleep(limited, retryPause) == nil {
				continue
			}
		}

		if err != nil && limited.Err() != nil {
			err = timeLimitError(lastWait)
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		f.addTo(r.mu.result, err)
		return
	}
}

// timeLimitError returns the reason why a task is unfinished. outage is the last error of a server, or empty.
func timeLimitError(outage string) error {
	if outage != "" {
		return errors.New("the time limit has ended after an outage: " + outage)
	}

	return errors.New("the time limit has ended")
}

// isTemporary reports whether an error can end without an operator. A table is missing if its version has just been
// dropped, which the next attempt finds out.
func isTemporary(err error) bool {
	code := pg.SQLState(err)
	return errors.Is(err, event.ErrUnavailable) || errors.Is(err, event.ErrNotFound) || pg.IsUnreachable(err) ||
		pg.IsTransient(code) || pg.IsConflict(code) || pg.IsMissing(code)
}
