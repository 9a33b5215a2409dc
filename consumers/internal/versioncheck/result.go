package versioncheck

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
)

// maxExamples is the number of examples for each kind of difference.
const maxExamples = 3

// Result is what a check has found. Each text is a line for the operator.
type Result struct {
	// Compared describes the data that was compared to its end.
	Compared []string
	// LeftOut describes the data that no comparison can decide, and Unchecked the data that was not compared this time.
	LeftOut, Unchecked []string
	// Differences refuse the release.
	Differences []Difference
	// NewModels names the read models that no deployed release has filled.
	NewModels []string
	// UncomparedLogs names the logs whose latest states are only in the local stores of the processors.
	UncomparedLogs []string
	// Stale names the read models whose versions with the program's number differ, but can be discarded.
	Stale []string
}

// Difference is a reason to refuse a release.
type Difference struct {
	// Name is the name of the aggregate type or of the read model.
	Name string
	// Summary says what differs, and how to correct it. Details has examples and possible causes.
	Summary string
	Details []string
}

func (r *Result) sort() {
	for _, lines := range [][]string{r.Compared, r.LeftOut, r.Unchecked, r.NewModels, r.UncomparedLogs, r.Stale} {
		slices.Sort(lines)
	}

	slices.SortFunc(r.Differences, func(a, b Difference) int { return cmp.Compare(a.Summary, b.Summary) })
}

// number is a version number of the application.
type number struct {
	// kind and name identify the part that has the number, such as "aggregate" and "order".
	kind, name string
	// option sets the number.
	option string
	value  int
}

// refusal returns the summary of a difference.
func (n number) refusal(where string) string {
	return fmt.Sprintf("the %s %s computes other values for %s: raise its %s, which is %d",
		n.kind, n.name, where, n.option, n.value)
}

// findings collects what one attempt of a task finds. It is locked, because a task that hangs is abandoned.
type findings struct {
	task
	log *slog.Logger

	mu sync.Mutex
	// compared counts the task's units. done and total are its progress, in any unit. total is 0 if it is unknown.
	compared, done, total int64
	loggedAt              time.Time
	// differing has the differences of single streams or documents, and differences all others.
	differing   map[number]*differingValues
	differences []Difference
	// leftOut counts the units that were left out, by reason. notes are further entries for Result.LeftOut.
	leftOut map[string]int64
	notes   []string
	// unreadable counts the units whose events the program cannot read, and readError is the reason for one of them.
	unreadable int64
	readError  error
	// disposable names the read model if the compared version can be discarded instead of refusing the release.
	disposable string
	// uncomparedLog is an entry for Result.UncomparedLogs, or empty.
	uncomparedLog string

	// isRepeatable has the fields whose differences have been examined. Only the task uses it, without the lock.
	isRepeatable map[field]bool
}

// differingValues describes the streams or documents for which a number must be raised.
type differingValues struct {
	count    int64
	examples []string
}

func newFindings(t task, log *slog.Logger) *findings {
	return &findings{
		task:         t,
		log:          log,
		loggedAt:     time.Now(),
		differing:    map[number]*differingValues{},
		leftOut:      map[string]int64{},
		isRepeatable: map[field]bool{},
	}
}

// update changes the findings.
func (f *findings) update(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// setProgress logs the progress at intervals.
func (f *findings) setProgress(done, total int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.done, f.total = done, total
	if time.Since(f.loggedAt) >= progressInterval {
		f.loggedAt = time.Now()
		f.log.Info("comparing", "what", f.what, "done", done, "total", total)
	}
}

func (f *findings) countCompared() { f.update(func() { f.compared++ }) }

// leaveOut counts a unit that cannot be compared.
func (f *findings) leaveOut(reason string) { f.update(func() { f.leftOut[reason]++ }) }

// note records that a part of all units cannot be compared.
func (f *findings) note(part, reason string) {
	f.update(func() { f.notes = append(f.notes, fmt.Sprintf("%s in %s, because %s", part, f.what, reason)) })
}

// refuse counts a stream or a document for which a number must be raised.
func (f *findings) refuse(n number, example string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	values := cmp.Or(f.differing[n], &differingValues{})
	f.differing[n] = values
	values.count++
	if len(values.examples) < maxExamples {
		values.examples = append(values.examples, example)
	}
}

// addTo adds the findings to a result. err is the reason why the task has ended early, or nil.
func (f *findings) addTo(result *Result, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.uncomparedLog != "" {
		result.UncomparedLogs = append(result.UncomparedLogs, f.uncomparedLog)
	}

	differences := f.differences
	for n, values := range f.differing {
		where := fmt.Sprintf("%d of %d compared %s", values.count, f.compared, f.unit)
		differences = append(differences, Difference{Name: n.name, Summary: n.refusal(where), Details: values.examples})
	}

	incomparable, isIncomparable := errors.AsType[*postgres.IncomparableError](err)
	switch {
	case f.disposable != "" && len(differences) > 0:
		result.Stale = append(result.Stale, f.disposable)
		return
	case isIncomparable:
		result.LeftOut = append(result.LeftOut, fmt.Sprintf("%s, because %s", f.what, incomparable.Reason))
	case err != nil:
		result.Unchecked = append(result.Unchecked, fmt.Sprintf("%s (%s): %v", f.what, f.describeProgress(), err))
	case f.compared > 0:
		result.Compared = append(result.Compared, fmt.Sprintf("%s: %d %s", f.what, f.compared, f.unit))
	}

	result.Differences = append(result.Differences, differences...)
	result.LeftOut = append(result.LeftOut, f.notes...)
	for _, reason := range slices.Sorted(maps.Keys(f.leftOut)) {
		result.LeftOut = append(result.LeftOut,
			fmt.Sprintf("%d %s in %s, because %s", f.leftOut[reason], f.unit, f.what, reason))
	}

	if f.unreadable > 0 {
		result.Unchecked = append(result.Unchecked,
			fmt.Sprintf("%d %s in %s: this release cannot read them or their events: %v",
				f.unreadable, f.unit, f.what, f.readError))
	}
}

// describeProgress says how much an unfinished task has compared.
func (f *findings) describeProgress() string {
	switch {
	case f.compared > 0 && f.total > 0:
		return fmt.Sprintf("%d of %d %s were compared", f.compared, max(f.total, f.compared), f.unit)
	case f.compared > 0:
		return fmt.Sprintf("%d %s were compared", f.compared, f.unit)
	case f.done > 0 && f.total > 0:
		return fmt.Sprintf("nothing was compared; %d %% of the events were read", 100*f.done/f.total)
	default:
		return "nothing was compared"
	}
}
