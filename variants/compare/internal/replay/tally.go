package replay

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/stats"
)

// tally contains the results of one partition.
type tally struct {
	// commands is the number of compared commands, which is agree + differ. uncompared is the number of commands that
	// were left out because a variant had got stuck.
	commands, agree, differ, uncompared int64
	differences                         differences
	// metrics contains the sums of each metric, in the order of Config.Metrics.
	metrics []stats.Sums
	// streams is the number of streams with a compared command.
	streams int64
	// variants contains the tallies of the control and the candidate.
	variants [2]variantTally

	// checked is the number of the control's decisions that the same variant had made live. mismatches is the
	// number of these decisions that differ from the live decisions.
	checked, mismatches int64
	mismatchExamples    []Example
	// unattributed is the number of live decisions whose variant is not known.
	unattributed int64
	// ignoredDifferences is the part of agree, and ignoredMismatches the part of checked, in which the decisions differ
	// only in ignored fields.
	ignoredDifferences, ignoredMismatches int64
	// skipped counts the commands that were not compared, by reason.
	skipped map[string]int64
	// expired is the number of commands in the range that no longer exist, although their events do.
	expired int64
	// lost is the number of expired commands that were lost with their topic.
	lost int64
	// withEvents is the number of compared commands that have events.
	withEvents int64
	// since is the time at which the oldest existing command was decided. It is zero if no older command has been
	// deleted.
	since time.Time
	// decided and effective contain the times of the compared commands.
	decided, effective period
	// folded is the number of events that were applied to states.
	folded int64
	// reactors and deadlines contain those that differing decisions would affect, by name.
	reactors, deadlines map[string]bool
}

// variantTally counts the decisions of one variant. A decision is unstable if it was different when it was repeated,
// and stuck if it did not finish in time.
type variantTally struct {
	accepted, rejected, panics, unstable, stuck int64
	panicExample, stuckExample, unstableExample *Example
}

// add counts a result, and keeps the first example of a panic and of an unstable decision.
func (v *variantTally) add(res *result, newExample func() Example) {
	if res.rejected {
		v.rejected++
	} else {
		v.accepted++
	}

	if res.panicked != "" {
		v.panics++
		if v.panicExample == nil {
			v.panicExample = new(newExample())
		}
	}

	if res.unstable {
		v.unstable++
		if v.unstableExample == nil {
			v.unstableExample = new(newExample())
		}
	}
}

func (v *variantTally) merge(other *variantTally) {
	v.accepted += other.accepted
	v.rejected += other.rejected
	v.panics += other.panics
	v.unstable += other.unstable
	v.stuck += other.stuck
	v.panicExample = cmp.Or(v.panicExample, other.panicExample)
	v.stuckExample = cmp.Or(v.stuckExample, other.stuckExample)
	v.unstableExample = cmp.Or(v.unstableExample, other.unstableExample)
}

func newTally(metrics int) *tally {
	return &tally{
		differences: differences{}, metrics: make([]stats.Sums, metrics), skipped: map[string]int64{},
		reactors: map[string]bool{}, deadlines: map[string]bool{},
	}
}

// merge adds the tally of another partition.
func (t *tally) merge(other *tally, maxExamples int) {
	t.commands += other.commands
	t.agree += other.agree
	t.differ += other.differ
	t.uncompared += other.uncompared
	t.differences.merge(other.differences, maxExamples)
	for i := range t.metrics {
		mergeSums(&t.metrics[i], &other.metrics[i])
	}

	t.streams += other.streams
	for i := range t.variants {
		t.variants[i].merge(&other.variants[i])
	}

	t.checked += other.checked
	t.mismatches += other.mismatches
	t.unattributed += other.unattributed
	t.mismatchExamples = append(t.mismatchExamples, other.mismatchExamples...)
	t.mismatchExamples = t.mismatchExamples[:min(len(t.mismatchExamples), maxExamples)]
	t.ignoredDifferences += other.ignoredDifferences
	t.ignoredMismatches += other.ignoredMismatches
	for k, n := range other.skipped {
		t.skipped[k] += n
	}

	t.expired += other.expired
	t.lost += other.lost
	t.withEvents += other.withEvents
	if other.since.After(t.since) {
		t.since = other.since
	}

	t.decided.merge(other.decided)
	t.effective.merge(other.effective)
	t.folded += other.folded
	maps.Copy(t.reactors, other.reactors)
	maps.Copy(t.deadlines, other.deadlines)
}

// period is the earliest and the latest of some times. Both are zero if there are none.
type period struct{ first, last time.Time }

// include extends the period to a time.
func (p *period) include(at time.Time) {
	if p.first.IsZero() || at.Before(p.first) {
		p.first = at
	}
	if at.After(p.last) {
		p.last = at
	}
}

func (p *period) merge(other period) {
	if !other.first.IsZero() {
		p.include(other.first)
		p.include(other.last)
	}
}

// sample is a decision to repeat and measure.
type sample struct {
	command [2]wire.Command
	body    any
	state   [2]any
	tx      *transaction
}

// reservoir selects a fixed number of decisions at random, all with the same probability (algorithm R in Vitter, ACM
// Transactions on Mathematical Software 11(1), 1985). It is safe for concurrent use.
type reservoir struct {
	mu      sync.Mutex
	size    int    // the number of decisions to select
	seen    uint64 // the number of decisions that have been offered
	rand    *rand.Rand
	samples []sample
}

func newReservoir(size int) *reservoir {
	return &reservoir{size: size, rand: rand.New(rand.NewPCG(1, 2))}
}

// offer considers each task for the sample. Once the sample is full, a selected task replaces an earlier one.
func (r *reservoir) offer(tasks []task) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range tasks {
		t := &tasks[i]
		r.seen++
		offered := sample{command: t.command, body: t.body, state: t.state, tx: t.tx}
		if len(r.samples) < r.size {
			r.samples = append(r.samples, offered)
			continue
		}

		if slot := r.rand.Uint64N(r.seen); slot < uint64(r.size) {
			r.samples[slot] = offered
		}
	}
}
