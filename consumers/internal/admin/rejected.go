package admin

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/internal/history"
	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/consumers/internal/seek"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// A rejected command of a reactor is a job, which a seek leaves alone. But a rejection has no job if an earlier release
// has decided it, or if Kafka has lost the job. Somebody may have acted on such a rejection, and a seek would have the
// command decided again, because it has appended no events.

const (
	// historyTimeout limits the wait for the latest rejections.
	historyTimeout = 10 * time.Second
	// maxListedRejections limits operator.Rejected.Commands.
	maxListedRejections = 1000
	// maxComparedEvents limits the events that are read to find the causes of rejections. If a seek repeats more, all
	// rejections since its first event count.
	maxComparedEvents = 1_000_000
)

// findRejected returns the rejected commands that a plan makes a reactor send again, as far as the history has them. It
// returns nil if there are none.
func (a *Admin) findRejected(ctx context.Context, reactor string, plan operator.SeekPlan) (*operator.Rejected, error) {
	if plan.Repeats == 0 {
		return nil, nil
	}

	spans, since, err := a.repeatedSpans(ctx, plan)
	if err != nil {
		return nil, err
	}

	if err := a.awaitHistory(ctx, readmodel.Outcomes); err != nil {
		return nil, err
	}

	rejections, err := readstore.ReactorRejections(ctx, a.Store.Pool(), reactor, since.Add(-wire.MaxClockSkew))
	if len(rejections) > 0 {
		rejections, err = a.withoutJobs(ctx, reactor, rejections)
	}
	if err == nil && len(rejections) > 0 && plan.Repeats <= maxComparedEvents {
		rejections, err = a.causedBy(ctx, reactor, spans, rejections)
	}
	if err != nil || len(rejections) == 0 {
		return nil, err
	}

	rejected := &operator.Rejected{Count: len(rejections)}
	digest := sha256.New()
	for _, r := range rejections {
		stream := addressOf(r).String()
		fmt.Fprintln(digest, stream, r.CommandID)
		if len(rejected.Commands) < maxListedRejections {
			command := operator.RejectedCommand{
				Stream: stream, ID: r.CommandID, Type: r.Command, Code: r.Code,
				Time: r.Time.UTC(),
			}
			rejected.Commands = append(rejected.Commands, command)
		}
	}

	rejected.Confirmation = fmt.Sprintf("%.6x", digest.Sum(nil))
	return rejected, nil
}

func addressOf(r readstore.Refusal) event.Address {
	return event.Address{Tenant: r.Tenant, Aggregate: r.Aggregate, Stream: event.StreamID(r.Stream)}
}

// withoutJobs returns the rejections whose commands are neither dead nor dropped.
func (a *Admin) withoutJobs(
	ctx context.Context, reactor string, rejections []readstore.Refusal,
) ([]readstore.Refusal, error) {
	hasJob := map[string]bool{}
	filter := jobs.Filter{Consumer: reactor, States: []jobs.State{jobs.Waiting, jobs.Dead, jobs.Dropped}}
	err := a.EachJob(ctx, filter, func(job jobs.Job) { hasJob[job.Input] = true })
	return slices.DeleteFunc(rejections, func(r readstore.Refusal) bool {
		return hasJob[reactors.CommandName(r.CommandID, addressOf(r))]
	}), err
}

// repeatedSpans returns the ranges that a plan repeats, by log, and the time of their first event.
func (a *Admin) repeatedSpans(
	ctx context.Context, plan operator.SeekPlan,
) (spans map[string][]partitionlog.Span, since time.Time, _ error) {
	spans = map[string][]partitionlog.Span{}
	since = a.Now()
	for _, move := range plan.Moves {
		if move.Repeats == 0 {
			continue
		}

		span, err := partitionlog.Whole(ctx, a.Kafka, move.Topic, move.Partition)
		if err != nil {
			return nil, since, err
		}

		span.From = move.To
		first, found, err := seek.FirstEvent(ctx, a.Client, span)
		if err != nil {
			return nil, since, err
		}
		if found && first.Recorded.Before(since) {
			since = first.Recorded
		}

		hasTopic := func(log string) bool { return topology.TopicsOf(a.Prefix, log).Events == move.Topic }
		log := a.Logs[slices.IndexFunc(a.Logs, hasTopic)]
		spans[log] = append(spans[log], span)
	}

	return spans, since, nil
}

// awaitHistory waits until the history has all records of a source that the log has now.
func (a *Admin) awaitHistory(ctx context.Context, source readmodel.Source) error {
	model, err := a.ReadModel(history.Model{}.Name())
	if err != nil {
		return fmt.Errorf("%w: this process cannot read the history, which has the rejected commands; "+
			"use a process with the role api", event.ErrInvalid)
	}

	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	if err := a.awaitSource(ctx, model, source); err != nil {
		return fmt.Errorf("%w: nothing was changed, because the history may lack rejected commands or erasures: %s",
			event.ErrInvalid, err.Error())
	}

	return nil
}

// causedBy returns the rejections whose commands belong to the events in some spans.
func (a *Admin) causedBy(
	ctx context.Context, reactor string, spans map[string][]partitionlog.Span, rejections []readstore.Refusal,
) ([]readstore.Refusal, error) {
	commandTypes := map[string]bool{}
	withoutCause := map[string]bool{} // by the first ID of a group of commands
	for _, rejection := range rejections {
		firstID, _ := causation.SplitID(rejection.CommandID)
		withoutCause[firstID] = true
		commandTypes[rejection.Command] = true
	}

	var names record.Names
	var envelope event.Envelope
	for log := range spans {
		visit := func(rec *kgo.Record) error {
			if record.ParseEvent(rec, log, &names, &envelope) == nil {
				for commandType := range commandTypes {
					delete(withoutCause, causation.ReactionID(reactor, &envelope, commandType))
				}
			}

			return nil
		}
		for _, span := range spans[log] {
			if err := partitionlog.Read(ctx, a.Client, span, nil, visit); err != nil {
				return nil, err
			}
		}
	}

	return slices.DeleteFunc(rejections, func(rejection readstore.Refusal) bool {
		firstID, _ := causation.SplitID(rejection.CommandID)
		return withoutCause[firstID]
	}), nil
}
