package admin

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

const (
	// reactorRefreshInterval is how long a status may use the dead letters that were last read from Kafka.
	reactorRefreshInterval = 15 * time.Second
	// reactorReadTimeout limits that read.
	reactorReadTimeout = 5 * time.Second
)

// Transactional is a Consumer whose progress and dead letters are in Kafka: a reactor or an outbound topic.
type Transactional struct {
	admin   *Admin
	reactor *reactors.Reactor

	// mu is held while the dead letters are read for a status.
	mu       sync.Mutex
	counts   jobs.Counts
	countErr error
	readAt   time.Time
}

// NewTransactional returns the Consumer for a reactor.
func (a *Admin) NewTransactional(reactor *reactors.Reactor) *Transactional {
	return &Transactional{admin: a, reactor: reactor}
}

// Name implements Consumer.
func (t *Transactional) Name() string { return t.reactor.Name() }

// Kind implements Consumer.
func (t *Transactional) Kind() consumerinfo.Kind {
	if t.reactor.Topic() != "" {
		return consumerinfo.Outbound
	}

	return consumerinfo.Reactor
}

// RetainedGroups implements Consumer.
func (t *Transactional) RetainedGroups() []consumerstate.Group {
	return []consumerstate.Group{{ID: t.reactor.Group(), IsJoined: true}}
}

func (t *Transactional) readsLog(log string) bool { return t.reactor.Reads()[log] != nil }

// Status implements Consumer.
func (t *Transactional) Status(ctx context.Context, m *Measurement) (operator.ConsumerStatus, error) {
	group := t.reactor.Group()
	status := operator.ConsumerStatus{Running: m.groups[group].members > 0, Topic: t.reactor.Topic(), Group: group}
	if m.groups[group].err != nil {
		status.State = operator.StateUnknown
	}

	lagErr := m.checkOffsets(group)
	if lagErr != nil {
		status.Lag = operator.Unknown
	}

	for _, log := range m.admin.Logs {
		topic := m.topicsOf(log).Events
		if _, readsTopic := m.offsets[group].Fetched[topic]; readsTopic {
			partitions, err := m.Lag(ctx, group, topic)
			status.Reads = append(status.Reads, newInput(log, topic, partitions))
			lagErr = cmp.Or(lagErr, err)
		}
	}

	counts, countErr := t.countJobs(ctx, m.IsFresh)
	setCounts(&status, counts)
	return status, cmp.Or(m.groups[group].err, lagErr, countErr)
}

// countJobs returns the numbers of the jobs. With an error, it returns unknownCounts.
func (t *Transactional) countJobs(ctx context.Context, isFresh bool) (jobs.Counts, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !isFresh && time.Since(t.readAt) < reactorRefreshInterval {
		return t.counts, t.countErr
	}

	if !isFresh { // The earlier steps of the measurement may have used up its timeout.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), reactorReadTimeout)
		defer cancel()
	}

	t.readAt = time.Now()
	t.counts = jobs.Counts{}
	t.countErr = t.EachJob(ctx, jobs.Filter{}, func(job jobs.Job) { t.counts.Include(job.State) })
	if t.countErr != nil {
		t.counts = unknownCounts
	}

	return t.counts, t.countErr
}

// expire makes the next status read the dead letters again.
func (t *Transactional) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readAt = time.Time{}
}

// Report returns the state of the consumer in this process.
func (t *Transactional) Report() Report {
	status := t.reactor.Status()
	report := Report{
		Problem: status.Reason, DeadLetters: status.Jobs.Dead, Waiting: status.Jobs.Waiting, Foreign: status.Foreign,
	}
	for _, partition := range status.Partitions {
		report.Partitions = append(report.Partitions, PartitionReport{
			Aggregate: partition.Aggregate,
			Source:    readmodel.Events,
			Partition: partition.Partition,
			Next:      partition.Next,
			Lag:       partition.Lag,
		})
	}

	return report
}

// Seek implements Consumer.
func (t *Transactional) Seek(ctx context.Context, request seek.Request) (operator.SeekPlan, error) {
	defer t.expire()
	plan, err := t.reactor.Seek(ctx, request)
	if plan.Repeats > 0 && t.Kind() == consumerinfo.Outbound {
		plan.Note("The records are published again to %s, after the existing ones. CloudEvents keep their IDs, so a "+
			"reader that removes duplicates by ID ignores the new records, even if the data has been corrected.",
			t.reactor.Topic())
	}

	return plan, err
}

// Forget implements Consumer.
func (t *Transactional) Forget(ctx context.Context) error { return t.reactor.Forget(ctx) }
