package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// AwaitIdle waits until the processor and all consumers have no work, and returns the statuses of the consumers. If ctx
// ends first, the error names what was busy.
//
// A measurement is no snapshot, so work can move from one consumer to another unseen. Such work appends to a topic.
// So the system is idle if two measurements in a row find no work, and the same ends of all topics.
func (a *Admin) AwaitIdle(ctx context.Context) ([]operator.ConsumerStatus, error) {
	var idleAt kadm.ListedOffsets
	reason := errors.New("records keep arriving")
	for {
		m, statuses, err := a.checkIdle(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, reason
		case err != nil:
			idleAt = nil
			reason = err
			_ = backoff.Sleep(ctx, awaitInterval) // the next check notices if ctx has ended
		case reflect.DeepEqual(idleAt, m.Ends):
			return statuses, nil
		default:
			idleAt = m.Ends
		}
	}
}

// checkIdle makes one measurement, and returns an error if it finds work.
func (a *Admin) checkIdle(ctx context.Context) (*Measurement, []operator.ConsumerStatus, error) {
	// The stored consumers come first, because their events move from the log to their jobs.
	for _, stored := range a.Versioned() {
		if err := stored.checkCaughtUp(ctx); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", stored.Name(), err)
		}
	}

	if err := a.checkNoneDue(ctx); err != nil {
		return nil, nil, err
	}

	processorGroup := topology.ProcessorGroup(a.Prefix)
	m, err := a.Measure(ctx, Scope{Consumers: a.Consumers, Groups: []string{processorGroup}, IsFresh: true})
	if err != nil {
		return nil, nil, err
	}

	for _, log := range a.Logs {
		partitions, err := m.Lag(ctx, processorGroup, m.topicsOf(log).Commands)
		if err != nil {
			return nil, nil, err
		}
		if lag := TotalLag(partitions); lag > 0 {
			return nil, nil, fmt.Errorf("%d commands of %s have not been decided", lag, log)
		}

		if err := a.checkStable(ctx, m, m.topicsOf(log).Commands); err != nil {
			return nil, nil, err
		}
	}

	if err := m.checkComplete(); err != nil {
		return nil, nil, err
	}

	statuses := m.Statuses(ctx)
	for i, status := range statuses {
		if status.Unknown != "" {
			return nil, nil, fmt.Errorf("%s may be busy: %s", status.Name, status.Unknown)
		}

		if status.Rebuild != nil || isBehind(a.Consumers[i], status) {
			details, _ := json.Marshal(status) // the API encodes the same value
			return nil, nil, fmt.Errorf("%s is busy: %s", status.Name, details)
		}

		if err := a.checkNoneWaiting(ctx, status); err != nil {
			return nil, nil, err
		}
	}

	return m, statuses, nil
}

// isBehind reports whether the lag of a consumer means work. It need not, because it includes skipped records.
func isBehind(consumer Consumer, status operator.ConsumerStatus) bool {
	switch consumer := consumer.(type) {
	case *Versioned:
		return false // see checkCaughtUp
	case *Transactional:
		return !consumer.hasSkippedLag(status)
	default:
		return status.Lag > 0
	}
}

// hasSkippedLag reports whether the reactor has skipped all records whose offsets it has not committed.
func (t *Transactional) hasSkippedLag(status operator.ConsumerStatus) bool {
	for _, input := range status.Reads {
		for _, p := range input.Partitions {
			if p.Lag > 0 && !t.reactor.HasSkipped(input.Topic, p.Partition, p.Offset, p.End) {
				return false
			}
		}
	}

	return true
}

// checkNoneWaiting returns an error if the status of a consumer has waiting jobs. The failed commands of a reactor do
// not count, because they wait for another release for more than an hour.
func (a *Admin) checkNoneWaiting(ctx context.Context, status operator.ConsumerStatus) error {
	if status.Waiting == 0 {
		return nil
	}

	var commands int
	var example string
	filter := jobs.Filter{Consumer: status.Name, States: []jobs.State{jobs.Waiting}}
	err := a.EachJob(ctx, filter, func(job jobs.Job) {
		if job.Source == jobs.SourceCommands {
			commands++
		} else if job.Error != "" {
			example = fmt.Sprintf(", such as %s for %s: %s", job.ID, job.StreamName(), job.Error)
		}
	})
	if err != nil || commands == status.Waiting {
		return err
	}

	return fmt.Errorf("%s is busy with %d waiting jobs%s", status.Name, status.Waiting, example)
}

// checkNoneDue returns an error if a deadline has yet to send a command.
func (a *Admin) checkNoneDue(ctx context.Context) error {
	for _, consumer := range a.Consumers {
		deadline, ok := consumer.(Deadline)
		if !ok {
			continue
		}

		hasDue, err := deadline.Scheduler.HasDue(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", deadline.Name(), err)
		}
		if hasDue {
			problem := cmp.Or(deadline.Report().Problem, "it reports no problem")
			return fmt.Errorf("%s has streams that are due; %s", deadline.Name(), problem)
		}
	}

	return nil
}

// checkStable returns an error if a topic has records beyond the measured ends, as it has during a transaction.
func (a *Admin) checkStable(ctx context.Context, m *Measurement, topic string) error {
	highWatermarks, err := a.Kafka.ListEndOffsets(ctx, topic)
	if err := cmp.Or(err, highWatermarks.Error()); err != nil {
		return fmt.Errorf("list the offsets of %s: %w", topic, err)
	}

	for partition, end := range highWatermarks[topic] {
		if end.Offset > m.Ends[topic][partition].Offset {
			return fmt.Errorf("commands are being written to %s", topic)
		}
	}

	return nil
}

// checkCaughtUp returns an error if the log has a record that the active version has yet to apply.
func (s *Versioned) checkCaughtUp(ctx context.Context) error {
	ends, err := s.Runner.Ends(ctx, s.admin.Kafka)
	if err != nil {
		return err
	}

	for _, end := range ends {
		next, err := s.nextOffset(ctx, end)
		if err != nil {
			return err
		}

		// The markers of a committed transaction arrive a moment after its offsets.
		whole, err := partitionlog.Whole(ctx, s.admin.Kafka, end.Partition.Topic, end.Partition.Number)
		if err != nil {
			return err
		}

		wanted, err := s.Runner.FirstWanted(ctx, s.admin.Client, end, next)
		if err != nil {
			return err
		}

		if wanted < whole.To {
			problem := cmp.Or(s.Report().Problem, "it reports no problem")
			return fmt.Errorf("it is %d records behind in %s; %s", whole.To-wanted, end.Partition, problem)
		}
	}

	return nil
}
