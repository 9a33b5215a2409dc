package versioncheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

const (
	maxExamples = 3
	// progressInterval is the time between two log lines about the progress of a task.
	progressInterval = 10 * time.Second
	// Go iterates over a map with two keys in the same order seven times out of eight, so few repetitions would miss a
	// dependency on that order.
	maxRepetitions = 200
	repetitionTime = 2 * time.Second
)

// number is a version number of the application.
type number struct {
	// kind and name identify the part that has the number, such as "aggregate" and "order". option sets the number.
	kind, name, option string
	value              int
}

func (n number) difference(where string, details []string) Difference {
	const format = "the %s %s computes other values for %s: raise its %s, which is %d"
	return Difference{n.name, fmt.Sprintf(format, n.kind, n.name, where, n.option, n.value), details}
}

// field is a field of the documents that depend on a version number.
type field struct {
	number number
	name   string
}

// findings collects what one attempt of a task finds.
type findings struct {
	task
	Result
	log      *slog.Logger
	loggedAt time.Time
	// compared counts the task's units. total is the number of all of them, or 0 if that is unknown.
	compared, total int64
	// differing counts the units for which a number must be raised, and examples describes the first of them.
	differing map[number]int64
	examples  map[number][]string
	// leftOut counts the units that were left out, by reason.
	leftOut map[string]int64
	// isRepeatable has the fields whose differences have been examined.
	isRepeatable map[field]bool
	// disposable names the read model if the compared version can be discarded instead of refusing the release.
	disposable string
}

func newFindings(t task, log *slog.Logger) *findings {
	return &findings{
		task: t, log: log, loggedAt: time.Now(),
		differing: map[number]int64{}, examples: map[number][]string{},
		leftOut: map[string]int64{}, isRepeatable: map[field]bool{},
	}
}

// showProgress logs the progress at intervals. Calls must not overlap.
func (f *findings) showProgress(done, total int64) {
	if time.Since(f.loggedAt) >= progressInterval {
		f.loggedAt = time.Now()
		f.log.Info("comparing", "what", f.what, "done", done, "total", total)
	}
}

// note records that a part of the data cannot be compared.
func (f *findings) note(part, reason string) {
	f.LeftOut = append(f.LeftOut, fmt.Sprintf("%s in %s, because %s", part, f.what, reason))
}

// finish completes the result. err is the reason why the task has ended early, or nil.
func (f *findings) finish(err error) Result {
	for n, count := range f.differing {
		where := fmt.Sprintf("%d of %d compared %s", count, f.compared, f.unit)
		f.Differences = append(f.Differences, n.difference(where, f.examples[n]))
	}

	for reason, count := range f.leftOut {
		f.note(fmt.Sprint(count, " ", f.unit), reason)
	}

	switch incomparable, isIncomparable := errors.AsType[*postgres.IncomparableError](err); {
	case f.disposable != "" && len(f.Differences) > 0:
		return Result{Stale: []string{f.disposable}}
	case isIncomparable:
		f.note("everything", incomparable.Reason)
	case err != nil && f.compared > 0 && f.total > f.compared:
		f.Unchecked = []string{fmt.Sprintf("%d of %d %s in %s: %v", f.total-f.compared, f.total, f.unit, f.what, err)}
	case err != nil:
		f.Unchecked = []string{fmt.Sprintf("%s: %v", f.what, err)}
	case f.compared > 0:
		f.Compared = []string{fmt.Sprintf("%s: %d %s", f.what, f.compared, f.unit)}
	}

	return f.Result
}

// candidate is a stream or a document whose stored fields are compared with the computed ones.
type candidate struct {
	number number
	// name identifies it in an example. isPersonal is true if an example must not show its values.
	name       string
	isPersonal bool
	stored     document
	// compute computes the document from its events. It is called again if fields differ.
	compute func() (document, error)
}

// examine refuses the release if the program panics, or if a field differs that it computes in the same way each time.
// It reports whether it has done so.
func (f *findings) examine(ctx context.Context, c candidate) (isRefused bool, _ error) {
	example := postgres.RowDiff{Change: postgres.Changed, Key: c.name}
	computed, err := usercode.CatchResult(c.compute)
	if usercode.IsPanic(err) {
		f.refuse(c.number, example.String()+": "+err.Error()+"; correct that first")
		return true, nil
	}
	if err != nil {
		return false, err
	}

	differing := c.stored.differences(computed)
	if err := f.findRepeatable(ctx, c, computed, differing); err != nil {
		return false, err
	}

	for _, name := range differing {
		value := postgres.ValueChange{Column: name}
		if !c.isPersonal {
			value.Old, value.New = textdiff.Excerpts(cmp.Or(c.stored[name], "null"), cmp.Or(computed[name], "null"))
		}
		if f.isRepeatable[field{c.number, name}] {
			example.Values = append(example.Values, value)
		}
	}

	if len(example.Values) > 0 {
		f.refuse(c.number, example.String())
	}

	return len(example.Values) > 0, nil
}

func (f *findings) refuse(n number, example string) {
	f.differing[n]++
	if f.differing[n] <= maxExamples {
		f.examples[n] = append(f.examples[n], example)
	}
}

// findRepeatable adds the fields that differ for the first time to f.isRepeatable.
func (f *findings) findRepeatable(ctx context.Context, c candidate, computed document, differing []string) error {
	unknown := slices.DeleteFunc(slices.Clone(differing), func(name string) bool {
		_, isKnown := f.isRepeatable[field{c.number, name}]
		return isKnown
	})
	if len(unknown) == 0 {
		return nil
	}
	if err := backoff.Sleep(ctx, postgres.ClockPause); err != nil {
		return err
	}

	varies := map[string]bool{}
	began := time.Now()
	for i := 0; i < maxRepetitions && time.Since(began) < repetitionTime; i++ {
		again, err := usercode.CatchResult(c.compute)
		if err != nil {
			return err
		}

		for _, name := range computed.differences(again) {
			varies[name] = true
		}
	}

	for _, name := range unknown {
		f.isRepeatable[field{c.number, name}] = !varies[name]
		if varies[name] {
			f.note("the field "+name, "this release computes different values from the same events each time")
		}
	}

	return nil
}
