package consumeradmin

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/reactors"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

const (
	// reactorRefreshInterval is how long a status may use the dead letters that were last read from Kafka.
	reactorRefreshInterval = 15 * time.Second
	// reactorReadTimeout limits that read.
	reactorReadTimeout = 5 * time.Second
)

// Transactional is a Consumer whose progress and dead letters are in Kafka: a reactor or an outbound topic.
type Transactional struct {
	reactor *reactors.Reactor

	// mu is held while the dead letters are read for a status.
	mu      sync.Mutex
	streams []pipelineapi.BlockedStream
	readAt  time.Time
}

// NewTransactional returns the Consumer for a reactor.
func NewTransactional(reactor *reactors.Reactor) *Transactional {
	return &Transactional{reactor: reactor}
}

// Name implements Consumer.
func (t *Transactional) Name() string { return t.reactor.Name() }

// Kind implements Consumer.
func (t *Transactional) Kind() contract.Kind {
	if t.reactor.Topic() != "" {
		return contract.Outbound
	}

	return contract.Reactor
}

// Groups implements Consumer.
func (t *Transactional) Groups() []consumerstate.Group {
	return []consumerstate.Group{{ID: t.reactor.Group(), IsJoined: true}}
}

// Status implements Consumer.
func (t *Transactional) Status(ctx context.Context, m *Measurement) (pipelineapi.Consumer, error) {
	group := t.reactor.Group()
	status := pipelineapi.Consumer{Running: m.groups[group].members > 0, Topic: t.reactor.Topic()}
	for _, log := range m.admin.Logs {
		topic := m.topicsOf(log).Events
		if _, readsTopic := m.offsets[group].Fetched[topic]; readsTopic {
			status.Reads = append(status.Reads, newInput(log, m.Lag(ctx, group, topic)))
		}
	}

	streams, err := t.blockedStreams(ctx, m.IsFresh)
	if err != nil && m.IsFresh {
		return status, err
	}
	if err != nil {
		m.admin.Log.Warn("cannot read the dead letters of a reactor", "consumer", t.Name(), "error", err)
	}

	status.DeadLettered = len(streams)
	for _, stream := range streams {
		isSelected := m.Stream == "" || (stream.Aggregate == m.Aggregate && stream.Stream == string(m.Stream))
		if isSelected && len(status.Streams) < maxListedStreams {
			status.Streams = append(status.Streams, stream)
		}
	}

	return status, nil
}

// blockedStreams returns the dead-lettered streams. If they cannot be read, it also returns the previous ones.
func (t *Transactional) blockedStreams(ctx context.Context, isFresh bool) ([]pipelineapi.BlockedStream, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !isFresh && time.Since(t.readAt) < reactorRefreshInterval {
		return t.streams, nil
	}

	if !isFresh { // The earlier steps of the measurement may have used up its timeout.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), reactorReadTimeout)
		defer cancel()
	}

	t.readAt = time.Now()
	letters, err := t.DeadLetters(ctx)
	if err == nil {
		t.streams = groupByStream(letters)
	}

	return t.streams, err
}

// expire makes the next status read the dead letters again.
func (t *Transactional) expire() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readAt = time.Time{}
}

// groupByStream returns the streams of dead letters, sorted by aggregate and stream.
func groupByStream(letters []DeadLetter) (streams []pipelineapi.BlockedStream) {
	byStream := map[string]*pipelineapi.BlockedStream{}
	for _, letter := range letters {
		key := letter.Aggregate + "/" + string(letter.Stream)
		if byStream[key] == nil {
			byStream[key] = &pipelineapi.BlockedStream{
				Aggregate: letter.Aggregate,
				Stream:    string(letter.Stream),
				Reason:    letter.Reason,
				Since:     letter.DeadLetteredAt,
				Retry:     letter.Retry,
			}
		}

		byStream[key].Events++
	}

	for _, key := range slices.Sorted(maps.Keys(byStream)) {
		streams = append(streams, *byStream[key])
	}

	return streams
}

// Report returns the state of the consumer in this process.
func (t *Transactional) Report() Report {
	status := t.reactor.Status()
	report := Report{Problem: status.Reason, DeadLetters: status.DeadLettered, Foreign: status.Foreign}
	for _, partition := range status.Partitions {
		report.Partitions = append(report.Partitions, PartitionReport{
			Aggregate: partition.Aggregate,
			Source:    runner.Events,
			Partition: partition.Partition,
			Next:      partition.Next,
			Lag:       partition.Lag,
		})
	}

	return report
}

// DeadLetters implements Consumer.
func (t *Transactional) DeadLetters(ctx context.Context) (letters []DeadLetter, err error) {
	rows, err := t.reactor.DeadLetters(ctx)
	for _, row := range rows {
		if !row.Dropped {
			letter := newDeadLetter(row.DeadLetter, row.Aggregate, row.Source, row.Partition)
			letter.Version = contract.EffectVersion
			letter.CommandID = row.CommandID
			letter.Command = row.Command
			letter.Cause = row.Cause
			letter.Unverified = row.Unverified
			letters = append(letters, letter)
		}
	}

	return letters, err
}

// Retry implements Consumer.
func (t *Transactional) Retry(ctx context.Context, request DeadLetterRequest) (int, error) {
	defer t.expire()
	if request.Unverified {
		return t.reactor.RetryUnverified(ctx, request.Aggregate, request.Stream)
	}

	return t.reactor.Retry(ctx, request.Aggregate, request.Stream)
}

// Drop implements Consumer.
func (t *Transactional) Drop(ctx context.Context, request DeadLetterRequest) (int, error) {
	defer t.expire()
	switch {
	case request.Unverified:
		return t.reactor.DropCommands(ctx, func(c record.DeadLetter) bool {
			isNamed := c.Aggregate == request.Aggregate && c.Stream == request.Stream
			return c.Unverified && (request.All || isNamed)
		})
	case !request.All:
		return t.reactor.Drop(ctx, request.Aggregate, request.Stream)
	default:
		return t.reactor.DropAll(ctx)
	}
}

// Seek implements Consumer.
func (t *Transactional) Seek(ctx context.Context, request seek.Request) (seek.Plan, error) {
	defer t.expire()
	plan, err := t.reactor.Seek(ctx, request)
	if plan.Repeats > 0 && t.Kind() == contract.Outbound {
		plan.Note("The records are published again to %s, after the existing ones. CloudEvents keep their IDs, so a "+
			"reader that removes duplicates by ID ignores the new records, even if the data has been corrected.",
			t.reactor.Topic())
	}

	return plan, err
}

// Forget implements Consumer.
func (t *Transactional) Forget(ctx context.Context) error { return t.reactor.Forget(ctx) }
