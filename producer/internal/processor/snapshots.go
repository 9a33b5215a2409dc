package processor

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// fromSnapshots replaces the store's contents with the state of the last complete snapshot round. It returns false if
// there is no such round, or if a record is damaged or missing. The topic is then not used at all, because the log
// contains everything. The initial argument is the checkpoint of an empty store.
func (rs *restorer) fromSnapshots(
	ctx context.Context,
	part *partition,
	initial store.Checkpoint,
	log bounds,
) (ok bool, err error) {
	snapshotLoader, err := part.store.NewSnapshotLoader()
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, snapshotLoader.Close()) }()
	var marker *cqrsflowv1.CheckpointMarker // of the last complete round
	pages := newPageReader(snapshotLoader, initial.Generation)
	damaged := false
	eventsEnd := log.end[part.topics.Events]
	span := partitionlog.Span{Topic: part.topics.Snapshots, Partition: part.number, To: log.end[part.topics.Snapshots]}
	err = partitionlog.Read(ctx, rs.admin, span, rs.unblocker(part, span.Topic), func(rec *kgo.Record) (err error) {
		// The processor writes only in transactions, so any other record comes from somewhere else.
		if damaged || !rec.Attrs.IsTransactional() {
			return nil
		}

		if rec.Value == nil {
			if string(rec.Key) == record.MarkerKey {
				marker = nil // a round has begun that does not continue an earlier round
			}

			return nil
		}

		status := recordUsable
		key := string(rec.Key)
		switch {
		case key == record.MarkerKey:
			var parsed *cqrsflowv1.CheckpointMarker
			parsed, status = parseMarker(rec.Value, &initial)
			if status == recordUsable {
				marker = parsed
			}

			if parsed.GetEventOffset() > eventsEnd {
				return newLossError(part, part.topics.Events,
					"%s ends at offset %d, but there are snapshots of events up to %d",
					part.topics.Events, eventsEnd, parsed.EventOffset)
			}
		case strings.HasPrefix(key, pageKeyPrefix), strings.HasPrefix(key, laterPageKeyPrefix):
			status, err = pages.save(rec)
		case strings.HasPrefix(key, permanentKeyPrefix):
			status, err = savePermanentPage(snapshotLoader, rec, initial.Generation)
		case strings.HasPrefix(key, "!"):
			// Ignore reserved keys that this version does not use.
		default:
			var head store.Head
			var state []byte
			head, state, status = parseSnapshot(rec, &initial)
			if status == recordUsable {
				inline := len(state) <= max(0, part.limits.inlineBytes)
				err = snapshotLoader.Add(event.StreamKey(key), head, state, inline)
			}

			if head.Offset >= eventsEnd && status == recordUsable {
				return newLossError(part, part.topics.Events,
					"%s ends at offset %d, but there is a snapshot of %s as of the event at %d",
					part.topics.Events, eventsEnd, key, head.Offset)
			}
		}

		if status == recordForeign {
			marker = nil
		}

		damaged = status == recordDamaged
		return err
	})
	if err != nil {
		return false, fmt.Errorf("restore %s: %w", part, err)
	}

	hasAllPages, err := pages.load(ctx, marker.GetWindow())
	if err == nil && hasAllPages {
		hasAllPages, err = snapshotLoader.AddPermanentPages(ctx, permanentSummaryOf(marker))
	}
	if err != nil {
		return false, fmt.Errorf("restore %s from snapshots: %w", part, err)
	}

	damaged = damaged || !hasAllPages
	if damaged || marker == nil {
		if eventsEnd > 0 { // a new system has nothing to read
			rs.log.Info("no usable snapshots: reading all events", "partition", part.String(), "damaged", damaged)
		}

		return false, nil
	}

	cp := initial
	if first := log.start[part.topics.Events]; first > max(marker.EventOffset, part.recovery.FirstEvent()) {
		return false, newMissingStartError(part, first)
	}

	cp.NextEvent = marker.EventOffset
	cp.LastAppend = marker.AppendOffset - 1
	cp.NextOutcome = marker.OutcomeOffset
	cp.Recorded = marker.RecordedTimeUnixNano
	cp.NextCommand = max(cp.NextCommand, marker.CommandOffset)
	cp.Events = marker.Events
	cp.Permanent = permanentSummaryOf(marker)
	cp.Round = marker.EventOffset
	cp.Epoch = marker.Window.Epoch
	cp.EpochCount = marker.Window.Count
	cp.EpochBegan = marker.Window.BeganUnixNano
	encoded, err := proto.Marshal(marker)
	if err != nil {
		return false, fmt.Errorf("restore %s from snapshots: %w", part, err)
	}

	if err := snapshotLoader.Load(ctx, cp, encoded); err != nil {
		return false, fmt.Errorf("restore %s from snapshots: %w", part, err)
	}

	part.cp = cp
	return true, nil
}

// verifySnapshots returns store.ErrGap if the store was built from incomplete snapshots. The store must have caught up
// with the log, because snapshots can be newer than their marker.
//
// A snapshot round contains only the changed streams, so it depends on earlier rounds. The partition's owner does not
// notice if the topic loses those rounds. The loss can be detected here, because versions have no gaps, so the sum of
// all streams' versions must equal the number of events.
func (p *partition) verifySnapshots(ctx context.Context) error {
	_, unchecked, err := p.store.Note(store.Unverified)
	if err != nil || !unchecked {
		return err
	}

	sum, err := p.store.CountEvents(ctx)
	if err != nil {
		return fmt.Errorf("restore %s: count its events: %w", p, err)
	}

	if sum != p.cp.Events {
		return fmt.Errorf("%w: with the snapshots in %s/%d, the streams have %d of %d events",
			store.ErrGap, p.topics.Snapshots, p.number, sum, p.cp.Events)
	}

	return p.store.DeleteNote(store.Unverified)
}

// recordStatus classifies a record of the snapshots topic.
type recordStatus int

const (
	// recordUsable means that the record can be loaded.
	recordUsable recordStatus = iota
	// recordOutdated means that the record was written in an earlier generation of the log, so it may include lost
	// events.
	recordOutdated
	// recordForeign means that the record was written by another version of the aggregate type, or belongs to another
	// topic. Only a later marker makes the snapshots usable again, because its round has then written all streams
	// again.
	recordForeign
	// recordDamaged means that the record is invalid, which makes the snapshots useless.
	recordDamaged
)

// The field numbers of cqrsflow.v1.Snapshot.
const (
	fieldVersion      = 1
	fieldEventOffset  = 2
	fieldStateVersion = 3
	fieldState        = 5
	fieldRecordedTime = 6
	fieldEffectiveMax = 7
	fieldGeneration   = 9
	fieldAssignment   = 10
)

// parseSnapshot parses the snapshot of a stream, and checks it against the generation and state version in cp. The
// returned state aliases the record.
//
// It reads cqrsflow.v1.Snapshot by hand, because a restore reads millions of them. A test compares it with the
// generated code.
func parseSnapshot(rec *kgo.Record, cp *store.Checkpoint) (head store.Head, state []byte, status recordStatus) {
	var numbers [fieldGeneration + 1]int64 // indexed by field number
	var assignment []byte
	for rest := rec.Value; len(rest) > 0; {
		field, wireType, size := protowire.ConsumeTag(rest)
		if size < 0 {
			return head, nil, recordDamaged
		}

		rest = rest[size:]
		switch {
		case wireType == protowire.VarintType && int(field) < len(numbers):
			var n uint64
			n, size = protowire.ConsumeVarint(rest)
			numbers[field] = int64(n)
		case field == fieldState && wireType == protowire.BytesType:
			state, size = protowire.ConsumeBytes(rest)
		case field == fieldAssignment && wireType == protowire.BytesType:
			assignment, size = protowire.ConsumeBytes(rest)
		default:
			size = protowire.ConsumeFieldValue(field, wireType, rest)
		}

		if size < 0 {
			return head, nil, recordDamaged
		}

		rest = rest[size:]
	}

	version := event.Version(numbers[fieldVersion])
	generation := numbers[fieldGeneration]
	switch {
	case generation > cp.Generation || version < 1:
		return head, nil, recordDamaged
	case generation < cp.Generation:
		return head, nil, recordOutdated
	case uint32(numbers[fieldStateVersion]) != cp.StateVersion:
		return head, nil, recordForeign
	}

	return store.Head{
		Version:      version,
		Snapshot:     version,
		Offset:       numbers[fieldEventOffset],
		RecordedTime: numbers[fieldRecordedTime],
		EffectiveMax: numbers[fieldEffectiveMax],
		Assignment:   string(assignment),
	}, state, recordUsable
}

// parseMarker parses a marker, and checks it against the generation, topic ID and state version in cp.
func parseMarker(data []byte, cp *store.Checkpoint) (*cqrsflowv1.CheckpointMarker, recordStatus) {
	marker := &cqrsflowv1.CheckpointMarker{}
	if err := proto.Unmarshal(data, marker); err != nil {
		return nil, recordDamaged
	}

	hasValidWindow := marker.Window != nil && len(marker.Window.Checksums) == len(marker.Window.Pages)
	matchesStore := marker.TopicId == fmt.Sprintf("%x", cp.EventsID) && marker.StateVersion == cp.StateVersion
	switch {
	case marker.Generation < cp.Generation:
		return nil, recordOutdated
	case marker.Generation > cp.Generation || !hasValidWindow || !matchesStore:
		return nil, recordForeign
	}

	return marker, recordUsable
}
