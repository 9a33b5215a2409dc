package versioncheck

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/topology"
)

// compareIndex compares the documents in the version of a custom index that the program would keep.
func (r *run) compareIndex(ctx context.Context, f *findings, index Index) error {
	if index.Documents == nil {
		return nil
	}

	version, err := r.versionToCompare(ctx, f, index.Model)
	if err != nil || version == 0 {
		return err
	}

	own := index.Model.(readmodel.SearchIndex).OwnSchemaVersion() / readmodel.IndexVersionUnit
	n := number{"index", index.Model.Name(), "Version", own}
	events := func(visit func([]event.Recorded) error) error { return r.indexedEvents(ctx, f, index, version, visit) }
	err = index.Documents(ctx, r.Store.Pool(), version, events, func(doc readmodel.Document) error {
		f.compared++
		f.showProgress(f.compared, 0)
		if text, err := usercode.CatchResult(doc.Compute); err == nil && bytes.Equal(text, doc.Stored) {
			return nil
		}

		stored, err := parseDocument(doc.Stored)
		if err != nil {
			return err
		}

		_, err = f.examine(ctx, candidate{n, doc.ID, doc.IsPersonal, stored, func() (document, error) {
			text, err := doc.Compute()
			if err != nil {
				return nil, err
			}

			return parseDocument(text)
		}})
		return err
	})
	if index.IsPaused && errors.Is(err, event.ErrUnavailable) { // The operator knows of the outage, so do not wait.
		return errors.New("it is paused, and " + err.Error())
	}

	return err
}

// indexedEvents visits the events that a version of an index of events has applied, in batches.
func (r *run) indexedEvents(
	ctx context.Context, f *findings, index Index, version int, visit func([]event.Recorded) error,
) error {
	cfg, err := runner.ConfigOf(index.Projection, r.Runner)
	if err != nil {
		return err
	}

	checkpoints, isMissing, err := r.Store.Applied(ctx, cfg.Name, version)
	if err != nil {
		return err
	}

	var batch []event.Recorded
	for _, end := range checkpoints {
		topic := topology.TopicsOf(cfg.Prefix, end.Aggregate).Events
		span := partitionlog.Span{Topic: topic, Partition: end.Partition, To: end.Next}
		err := r.readEvents(ctx, end.Aggregate, span, func(e *event.Envelope) error {
			if !slices.Contains(cfg.Wants[end.Aggregate], e.Type) || (cfg.Filter != nil && !cfg.Filter(e)) {
				return nil
			}
			if isMissing(e) {
				f.leftOut["their events are dead letters, or were dropped"]++
				return nil
			}

			batch = append(batch, event.Recorded{Envelope: *e})
			err := runner.DecodeWithoutPersonalData(cfg.Aggregates[end.Aggregate], &batch[len(batch)-1])
			if err != nil || len(batch) < pageStreams {
				return err
			}

			full := batch
			batch = nil
			return visit(full)
		})
		if err != nil {
			return err
		}
	}

	return visit(batch)
}
