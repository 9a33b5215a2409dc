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
	var done int64
	err = index.Documents(ctx, r.Store.Pool(), version, events, func(doc readmodel.Document) error {
		f.countCompared()
		if done++; index.Raw { // An index of events counts offsets instead.
			f.setProgress(done, 0)
		}

		return f.compareDocument(ctx, n, doc)
	})
	if index.IsPaused && errors.Is(err, event.ErrUnavailable) { // The operator knows of the outage, so do not wait.
		return errors.New("it is paused, and " + err.Error())
	}

	return err
}

func (f *findings) compareDocument(ctx context.Context, n number, doc readmodel.Document) error {
	text, err := usercode.CatchResult(doc.Compute)
	if err != nil {
		f.refuse(n, doc.ID+": "+usercode.RedactError(err).Error()+"; correct that first")
		return nil
	}
	if bytes.Equal(text, doc.Stored) {
		return nil
	}

	stored, storedErr := parseDocument(doc.Stored)
	computed, err := parseDocument(text)
	if err := errors.Join(storedErr, err); err != nil {
		return err
	}

	_, err = f.examine(ctx, candidate{
		number: n, name: doc.ID, hidesValues: doc.IsPersonal, stored: stored, computed: computed,
		recompute: func() (document, error) {
			text, err := usercode.CatchResult(doc.Compute)
			if err != nil {
				return nil, err
			}

			return parseDocument(text)
		},
	})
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

	manager, err := r.Store.Versions(index.Model)
	if err != nil {
		return err
	}

	// The dead letters are read later, so that they include all before the checkpoints.
	checkpoints, err := manager.Checkpoints(ctx, version)
	if err != nil {
		return err
	}

	isMissing, err := r.Store.MissingEvents(ctx, cfg.Name, version)
	if err != nil {
		return err
	}

	var done, total int64
	for _, checkpoint := range checkpoints {
		total += checkpoint.Next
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
				f.leaveOut("their events are dead letters, or were dropped")
				return nil
			}

			batch = append(batch, event.Recorded{Envelope: *e})
			err := runner.DecodeWithoutPersonalData(cfg.Aggregates[end.Aggregate], &batch[len(batch)-1])
			if err != nil || len(batch) < pageStreams {
				return err
			}

			f.setProgress(done+e.Offset, total)
			full := batch
			batch = nil
			return visit(full)
		})
		if err != nil {
			return err
		}

		done += end.Next
	}

	return visit(batch)
}
