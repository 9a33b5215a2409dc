package versioncheck

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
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
	retryPause      = time.Second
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

// Check compares the program with the stored data. It fails if ctx ends, if the versions cannot be read, or if the
// definition of a read model conflicts with its active version. The last error wraps event.ErrConfig.
func (c Checker) Check(ctx context.Context) (Result, error) {
	r := &run{Checker: c, deadline: time.Now().Add(c.Limit)}
	result, err := c.checkDefinitions(ctx)
	if err != nil {
		return result, err
	}

	r.stale = result.Stale
	tasks := r.tasks()
	results := make([]Result, len(tasks))
	var running errgroup.Group
	running.SetLimit(concurrentTasks)
	for i, t := range tasks {
		running.Go(func() error {
			results[i] = r.runTask(ctx, t)
			return ctx.Err()
		})
	}

	err = running.Wait()
	for _, found := range results {
		result.add(found)
	}

	return result, err
}

// run is one check. Its methods can be called concurrently.
type run struct {
	Checker
	deadline time.Time
	// stale names the read models that are discarded without a comparison.
	stale []string
}

// task compares one kind of stored data, such as the rows of a list.
type task struct {
	// what names the data for a message, and unit what is counted.
	what, unit string
	compare    func(context.Context, *findings) error
}

// tasks returns the tasks of the check. The states come first, because commands are decided on them.
func (r *run) tasks() (all []task) {
	for _, log := range r.Logs {
		all = append(all, newTask("the snapshots of "+log.Name, "snapshots", r.compareSnapshots, log))
	}

	if r.Store == nil {
		return all
	}

	for _, list := range r.Lists {
		all = append(all, newTask("the list "+list.Name(), "rows", r.compareList, list))
	}

	for _, projection := range r.Projections {
		all = append(all, newTask("the projection "+projection.Model.Name(), "rows", r.compareProjection, projection))
	}

	for _, index := range r.Indexes {
		all = append(all, newTask("the index "+index.Model.Name(), "documents", r.compareIndex, index))
	}

	return all
}

func newTask[T any](what, unit string, compare func(context.Context, *findings, T) error, subject T) task {
	return task{what, unit, func(ctx context.Context, f *findings) error { return compare(ctx, f, subject) }}
}

// runTask runs a task until the deadline. It begins again after an outage of a server.
func (r *run) runTask(ctx context.Context, t task) Result {
	limited, cancel := context.WithDeadline(ctx, r.deadline)
	defer cancel()
	for outage := ""; ; {
		f := newFindings(t, r.Log)
		_, err := usercode.Call(ctx, max(0, time.Until(r.deadline))+stopTimeout, func(context.Context) (bool, error) {
			return true, t.compare(limited, f)
		})
		if _, hangs := errors.AsType[*usercode.HangError](err); hangs || ctx.Err() != nil {
			return newFindings(t, r.Log).finish(err) // The task may still be using f.
		}

		err = usercode.RedactError(err)
		switch {
		case err != nil && limited.Err() != nil:
			return f.finish(fmt.Errorf("the time limit of %s has ended%s", r.Limit, outage))
		case err == nil || !isTemporary(err):
			return f.finish(err)
		case !strings.HasSuffix(outage, err.Error()):
			outage = " after an outage: " + err.Error()
			r.Log.Warn("waiting", "what", t.what, "error", err)
		}

		_ = backoff.Sleep(limited, retryPause) // The next attempt notices the end.
	}
}

// isTemporary reports whether an error can end without an operator. A table is missing if its version has just been
// dropped, which the next attempt finds out.
func isTemporary(err error) bool {
	code := pg.SQLState(err)
	return errors.Is(err, event.ErrUnavailable) || errors.Is(err, event.ErrNotFound) || pg.IsUnreachable(err) ||
		pg.IsTransient(code) || pg.IsConflict(code) || pg.IsMissing(code)
}
