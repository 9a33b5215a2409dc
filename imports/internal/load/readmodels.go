package load

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// ReadModel is a projection or an index that the import waits for.
type ReadModel struct {
	Name string
	// Logs are the logs that it reads.
	Logs []string
	// IsOptional is true if the system may have switched it off. It is awaited only if it runs.
	IsOptional bool
}

// awaitReadModels waits until the read models have all events so far. It adds those that cannot to the report.
func (r *run) awaitReadModels(ctx context.Context) error {
	ends, err := r.eventEnds(ctx, r.Reach.Logs)
	if err != nil {
		return err
	}

	failures := make([]error, len(r.ReadModels))
	var waiting sync.WaitGroup
	for i, model := range r.ReadModels {
		waiting.Go(func() { _, failures[i] = r.awaitReadModel(ctx, model, ends) })
	}

	waiting.Wait()
	for _, err := range failures {
		if err != nil && ctx.Err() == nil {
			r.report.Behind = append(r.report.Behind, err.Error())
		}
	}

	return ctx.Err()
}

// currentModel is a read model that has all events from before some time.
type currentModel struct {
	*run
	model ReadModel
	// ends are those of the events topics at that time. At the offsets in reached, the model has had all before them.
	ends    []event.Position
	reached readstore.EventOffsets
}

// awaitCurrent waits until a read model has all events so far.
func (r *run) awaitCurrent(ctx context.Context, model ReadModel) (current *currentModel, err error) {
	current = &currentModel{run: r, model: model}
	if current.ends, err = r.eventEnds(ctx, model.Logs); err != nil {
		return nil, err
	}

	current.reached, err = r.awaitReadModel(ctx, model, current.ends)
	return current, err
}

// query calls read, which queries the model. A crash or a failover of PostgreSQL can set the model back, so query
// repeats the call unless the model is still complete afterwards.
func (m *currentModel) query(ctx context.Context, read func() error) error {
	for {
		var offsets readstore.EventOffsets
		err := retry(ctx, func() (err error) {
			if err = read(); err == nil {
				offsets, err = readstore.ReadEventOffsets(ctx, *m.Pool, m.model.Name)
			}

			return err
		})
		if err != nil || offsets.Covers(m.reached) {
			return err
		}

		if m.reached, err = m.awaitReadModel(ctx, m.model, m.ends); err != nil {
			return err
		}
	}
}

// eventEnds returns the current ends of the logs' events topics.
func (r *run) eventEnds(ctx context.Context, logs []string) (ends []event.Position, err error) {
	logOf := map[string]string{}
	for _, log := range logs {
		logOf[r.Topics(log).Events] = log
	}

	err = retry(ctx, func() error {
		listed, err := r.listEnds(ctx, slices.Collect(maps.Keys(logOf)))
		for p, end := range listed {
			ends = append(ends, event.Position{Aggregate: logOf[p.topic], Partition: p.number, Offset: end})
		}

		return err
	})
	return ends, err
}

// awaitReadModel waits until the active version of a read model has reached the ends in its logs, and returns its
// offsets at that time.
func (r *run) awaitReadModel(
	ctx context.Context, model ReadModel, ends []event.Position,
) (progress readstore.EventOffsets, err error) {
	read := func() (err error) {
		progress, err = readstore.ReadEventOffsets(ctx, *r.Pool, model.Name)
		return err
	}
	if err := retry(ctx, read); err != nil {
		return progress, err
	}

	group := consumerinfo.GroupID(r.Prefix, model.Name, max(progress.Version, 1))
	worker := consumer{title: "the read model " + model.Name, name: model.Name, group: group}
	if model.IsOptional && errors.Is(r.check(ctx, worker), errNotRunning) {
		return progress, nil
	}

	err = r.await(ctx, worker, func() (bool, error) {
		if err := read(); err != nil {
			return false, err
		}

		return r.hasReached(ctx, model, progress, ends)
	})
	return progress, err
}

func (r *run) hasReached(
	ctx context.Context, model ReadModel, progress readstore.EventOffsets, ends []event.Position,
) (bool, error) {
	for _, end := range ends {
		next := progress.Next[consumerinfo.PartitionOf(end)]
		if next >= end.Offset || !slices.Contains(model.Logs, end.Aggregate) {
			continue
		}

		// A checkpoint need not pass the markers of transactions.
		topic := r.Topics(end.Aggregate).Events
		span := partitionlog.Span{Topic: topic, Partition: end.Partition, From: next, To: end.Offset}
		if unread, err := partitionlog.FirstUnread(ctx, r.Client, span); unread.Exists || err != nil {
			return false, err
		}
	}

	return true, nil
}
