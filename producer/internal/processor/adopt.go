package processor

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// An owner continues from the last snapshot round in its store (round.go). So a follower adopts the markers of the
// owner's rounds. After a takeover, it would otherwise revoke all these rounds, and write all their streams again.

// markerLookback is how far before the end of the snapshots topic a follower begins to look for markers. Between two
// rounds, the marker is the last record.
const markerLookback = 10

// adoptMarkers reads the snapshots topic up to a cut, and adopts the last marker. The store must have reached the cut.
func (f *follower) adoptMarkers(ctx context.Context, next *cut) error {
	part := f.part
	span := partitionlog.Span{
		Topic:     f.topics.Snapshots,
		Partition: f.number,
		From:      f.nextSnapshot,
		To:        next.end[f.topics.Snapshots],
	}
	if span.From == 0 {
		span.From = max(0, span.To-markerLookback)
	}

	var marker *cqrsflowv1.CheckpointMarker
	err := partitionlog.Read(ctx, f.p.admin, span, abandonRead, func(rec *kgo.Record) error {
		if string(rec.Key) == record.MarkerKey && rec.Attrs.IsTransactional() {
			marker, _ = parseMarker(rec.Value, &part.cp) // nil unless it is usable
		}

		return nil
	})
	if err != nil {
		return err
	}

	f.nextSnapshot = span.To
	if marker == nil {
		return nil
	}

	return part.adopt(marker)
}

// adopt makes another owner's snapshot round the last round of the store, if that is possible.
func (p *partition) adopt(marker *cqrsflowv1.CheckpointMarker) (err error) {
	known, err := p.lastRound(time.Now())
	if err != nil || !canAdopt(marker, known.lastMarker, &p.cp) {
		return err
	}

	marker.Window = translateWindow(marker.Window, known.lastMarker.GetWindow(), p.cp.Epoch)
	encoded, err := proto.Marshal(marker)
	if err != nil {
		return err
	}

	batch := p.store.NewBatch(p.cp)
	defer func() { err = errors.Join(err, batch.Close()) }()
	batch.SetNote(store.LastRound, encoded)
	batch.MarkWritten(marker.PermanentCount)

	// The marks since cp.Round usually include changes on both sides of the marker, so they stay until the next marker.
	// After a takeover, the streams of at most one round are therefore written a second time.
	switch {
	case marker.Events == p.cp.Events:
		batch.Unmark(store.FirstMark(), store.MarksFrom(p.cp.NextEvent), nil)
		batch.Checkpoint.Round = p.cp.NextEvent
	case marker.EventOffset >= p.cp.Round:
		batch.Unmark(store.FirstMark(), store.MarksFrom(p.cp.Round), nil)
		batch.Checkpoint.Round = p.cp.NextEvent
	}

	if err := batch.Commit(); err != nil {
		return err
	}

	p.cp = batch.Checkpoint
	return nil
}

// canAdopt reports whether a store with a checkpoint and a last marker, which may be nil, can adopt another marker.
func canAdopt(marker, last *cqrsflowv1.CheckpointMarker, cp *store.Checkpoint) bool {
	switch {
	case marker.Events < last.GetEvents():
		return false // the store no longer has the marks of the streams that have changed since that marker
	case marker.EventOffset > cp.NextEvent || marker.OutcomeOffset > cp.NextOutcome:
		return false
	default:
		return true
	}
}

// translateWindow returns the window of another owner's marker with the epochs of this store. Each store numbers its
// epochs by itself, so the numbers differ after a rebuild. known is the window of the store's last marker, or nil.
//
// A page that the store has not seen before gets the store's current epoch. No command of that page is in a later
// epoch, so none expires too early. For the same reason, the result counts no command towards the current epoch.
func translateWindow(foreign, known *cqrsflowv1.KnownWindow, currentEpoch int64) *cqrsflowv1.KnownWindow {
	translated := &cqrsflowv1.KnownWindow{Epoch: currentEpoch, Checksums: foreign.Checksums}
	for number, foreignEpoch := range foreign.Pages {
		epoch := currentEpoch
		switch {
		case store.Expired(foreignEpoch, foreign.Epoch):
			epoch = store.ExpiredEpoch
		case number < len(known.GetPages()) && known.Checksums[number] == foreign.Checksums[number]:
			epoch = known.Pages[number]
		}

		translated.Pages = append(translated.Pages, epoch)
	}

	return translated
}
