package versioncheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Program contains the parts of an application that have version numbers.
type Program struct {
	// Executable is the checksum of the executable.
	Executable string
	// Types are the aggregate types, and Logs their logs.
	Types, Logs []*aggregates.Type
	Lists       []*listing.List
	// Projections are the custom projections, and Indexes the custom search indexes.
	Projections, Indexes []readmodel.Projection
}

// Checker compares a program with the stored data of a system.
type Checker struct {
	Program
	// DB has the read models. If its pool is nil, only the snapshots are compared.
	DB     pg.DB
	Kafka  *kgo.Client
	Prefix string
	// Cipher is nil in a program without personal data.
	Cipher personal.Cipher
	Log    *slog.Logger
}

// Check compares as much as it can in about the given time, and logs what it has left out. It fails only if a version
// number must be raised, with an error that wraps event.ErrConfig, or if ctx ends.
func (c Checker) Check(ctx context.Context, budget time.Duration) error {
	r := c.newRun(budget)
	parts := []func(context.Context) error{r.compareSnapshots}
	if c.DB.Pool != nil {
		scan := sync.OnceValues(func() (*sample, error) { return r.findEventTypes(ctx) })
		for _, compare := range []func(context.Context, *sample) error{r.compareRows, r.compareDigests} {
			parts = append(parts, func(ctx context.Context) error {
				found, err := scan()
				if err != nil {
					return err
				}

				return compare(ctx, found)
			})
		}
	}

	return r.runAll(ctx, parts...)
}

// CheckAgain is Check for an executable that has already served. Its results can have changed only with its settings.
// It checks nothing in a rollback, which must always be possible.
func (c Checker) CheckAgain(ctx context.Context, budget time.Duration) error {
	r := c.newRun(budget)
	return r.runAll(ctx, func(ctx context.Context) error {
		recordings, err := readRecordings(ctx, c.DB)
		if err != nil || len(recordings) == 0 || recordings[0].Executable != c.Executable {
			return err
		}

		return r.compareRecordings(ctx, recordings[:1])
	})
}

// run is one check. Its methods can be called concurrently.
type run struct {
	Checker
	budget   time.Duration
	deadline time.Time

	mu sync.Mutex
	// changes has the first difference for each version number.
	changes map[number]string
}

func (c Checker) newRun(budget time.Duration) *run {
	return &run{Checker: c, budget: budget, deadline: time.Now().Add(budget), changes: map[number]string{}}
}

// limit returns the time by which the differences must have been confirmed. That can take as long as finding them.
func (r *run) limit() time.Time {
	const forRepetitions = 15 * time.Second
	return r.deadline.Add(r.budget + forRepetitions)
}

// runAll runs the parts of a check concurrently, so that each of them has the whole budget.
func (r *run) runAll(ctx context.Context, parts ...func(context.Context) error) error {
	var running sync.WaitGroup
	for _, part := range parts {
		running.Go(func() {
			_, err := usercode.Call(ctx, time.Until(r.limit()), func(ctx context.Context) (struct{}, error) {
				return struct{}{}, part(ctx)
			})
			// A new database has no tables, and so no data to compare.
			if err != nil && ctx.Err() == nil && !pg.IsMissing(pg.SQLState(err)) {
				r.Log.Warn("a part of the check of version numbers cannot run", "error", usercode.RedactError(err))
			}
		})
	}

	running.Wait()
	return cmp.Or(ctx.Err(), r.refusal())
}

// share returns the deadline of the next one of some tasks that divide the remaining time equally.
func (r *run) share(tasks int) time.Time {
	return time.Now().Add(time.Until(r.deadline) / time.Duration(tasks))
}

// leaveOut logs something that has not been compared.
func (r *run) leaveOut(what, reason string) {
	r.Log.Info("left out of the check of version numbers", "what", what, "reason", reason)
}

// The reasons for leaveOut that several parts have.
const (
	outOfTime    = "the time for the check has ended"
	unrepeatable = "the application's code gives different results for the same events"
)

// number is a version number of the application.
type number struct {
	// owner is the part that has the number, such as "the aggregate order".
	owner string
	// option sets the number.
	option string
	value  int
	// aggregate names the aggregate type whose states the part uses, if any. rank orders the numbers of an aggregate
	// type: raising one of them also rebuilds the parts with a higher rank.
	aggregate string
	rank      int
}

// The values of number.rank.
const (
	stateRank = iota
	listRank
	customRank
)

func stateNumber(typ *aggregates.Type) number {
	return number{"the aggregate " + typ.Name, "decider.Version", int(typ.Version), typ.Name, stateRank}
}

func listNumber(list *listing.List) number {
	return number{"the list " + list.Name(), "cqrsflow.ListVersion", list.Version, list.Type.Name, listRank}
}

// refuse records that a number must be raised. example names a value that differs.
func (r *run) refuse(n number, example string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changes[n] = cmp.Or(r.changes[n], example)
}

func (r *run) hasRefused(n number) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changes[n] != ""
}

// refusal returns the error that names the numbers to raise, or nil.
func (r *run) refusal() error {
	r.mu.Lock()
	defer r.mu.Unlock()

	numbers := slices.SortedFunc(maps.Keys(r.changes), func(a, b number) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.owner, b.owner))
	})
	var lines strings.Builder
	for _, n := range numbers {
		alsoRebuilds := func(other number) bool {
			return n.aggregate != "" && other.aggregate == n.aggregate && other.rank < n.rank
		}
		if !slices.ContainsFunc(numbers, alsoRebuilds) {
			fmt.Fprintf(&lines, "\n  %s computes another value for %s: raise its %s, which is %d",
				n.owner, r.changes[n], n.option, n.value)
		}
	}

	if len(numbers) == 0 {
		return nil
	}

	return fmt.Errorf("%w: this program gets other results from the recorded events than an earlier release with "+
		"the same version numbers:%s\nA higher number rebuilds the stored data. If the change is a mistake, undo it",
		event.ErrConfig, &lines)
}

// isTimeout reports whether a deadline has caused an error.
func isTimeout(err error) bool {
	const queryCanceled = "57014"
	return errors.Is(err, context.DeadlineExceeded) || pg.SQLState(err) == queryCanceled
}
