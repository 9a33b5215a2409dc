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
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// fromSnapshots replaces the store by one as of the last complete round of snapshots. It returns false if there is
// none, or if a record is damaged or missing. Then nothing of the topic is used, because the log has everything.
func (rs *restorer) fromSnapshots(
	ctx context.Context,
	p *partition,
	begin store.Checkpoint,
	log bounds,
) (ok bool, err error) {
	b, err := p.store.NewSnapshotLoader()
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, b.Close()) }()
	var marker *cqrsflowv1.CheckpointMarker // of the last complete round
	pages := map[uint32]bool{}              // the checksums of those that were read
	broken, last := false, log.end[p.topics.Events]
	s := partitionlog.Span{Topic: p.topics.Snapshots, Partition: p.number, To: log.end[p.topics.Snapshots]}
	err = partitionlog.Read(ctx, rs.opts, s, rs.unblocker(p, s.Topic), func(r *kgo.Record) (err error) {
		if broken || !r.Attrs.IsTransactional() {
			return nil
		}

		if r.Value == nil {
			if string(r.Key) == markerKey {
				marker = nil // a round has begun that continues no other
			}

			return nil
		}

		is := usable
		switch key := string(r.Key); {
		case key == markerKey:
			var m *cqrsflowv1.CheckpointMarker
			m, is = parseMarker(r.Value, &begin)
			if is == usable {
				marker = m
			}

			if m.GetEventOffset() > last {
				return newLossError(p, p.topics.Events,
					"%s ends at offset %d, but there are snapshots of events up to %d",
					p.topics.Events, last, m.EventOffset)
			}
		case strings.HasPrefix(key, pageKey):
			is, err = loadPage(b, r, begin.Generation, pages)
		case strings.HasPrefix(key, "!"):
		default:
			var h store.Head
			var state []byte
			h, state, is = parseSnapshot(r, &begin)
			if is == usable {
				err = b.Add(event.StreamKey(key), h, state, len(state) <= max(0, p.limits.inline))
			}

			if h.Offset >= last && is == usable {
				return newLossError(p, p.topics.Events,
					"%s ends at offset %d, but there is a snapshot of %s as of the event at %d",
					p.topics.Events, last, key, h.Offset)
			}
		}

		if is == foreign {
			marker = nil
		}

		broken = is == damaged
		return err
	})
	if err != nil {
		return false, fmt.Errorf("restore %s: %w", p, err)
	}

	broken = broken || lacksPages(marker.GetWindow(), pages)
	if broken || marker == nil {
		if last > 0 { // a new system has nothing to read
			rs.log.Info("no usable snapshots: reading all events", "partition", p.String(), "damaged", broken)
		}

		return false, nil
	}

	m, cp := marker, begin
	if first := log.start[p.topics.Events]; first > max(m.EventOffset, p.recovery.FirstEvent()) {
		return false, newMissingStartError(p, first)
	}

	cp.NextEvent = m.EventOffset
	cp.LastAppend = m.AppendOffset - 1
	cp.NextOutcome = m.OutcomeOffset
	cp.Recorded = m.RecordedTimeUnixNano
	cp.NextCommand = max(cp.NextCommand, m.CommandOffset)
	cp.Events = m.Events
	cp.Round = m.EventOffset
	cp.Epoch = m.Window.Epoch
	cp.EpochCount = m.Window.Count
	cp.EpochBegan = m.Window.BeganUnixNano
	encoded, err := proto.Marshal(m)
	if err == nil {
		err = b.Load(ctx, cp, encoded)
	}
	if err != nil {
		return false, fmt.Errorf("restore %s from snapshots: %w", p, err)
	}

	p.cp = cp
	return true, nil
}

// verifySnapshots returns store.ErrGap if the store was built from snapshots that lacked something. The store must have
// caught up with the log, because snapshots can be newer than their marker.
//
// A round has only what has changed, and its owner does not notice if the topic loses earlier ones. But versions have
// no gaps, so their sum is the number of events.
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

// recordStatus tells what a record of the snapshots topic is good for.
type recordStatus int

const (
	// usable records can be loaded.
	usable recordStatus = iota
	// older records were written in an earlier generation of the log, so they may include lost events.
	older
	// foreign records have another version of the aggregate type, or belong to another topic. Only a later marker can
	// make up for them, because then its round has written all streams anew.
	foreign
	// damaged records make the snapshots useless.
	damaged
)

// parseSnapshot parses the snapshot of a stream. cp has what it is compared with. The state aliases the record.
//
// It reads cqrsflow.v1.Snapshot by hand, because a restore reads millions of them. A test compares it with the
// generated code.
func parseSnapshot(r *kgo.Record, cp *store.Checkpoint) (h store.Head, state []byte, is recordStatus) {
	var numbers [10]int64 // by field
	for b := r.Value; len(b) > 0; {
		field, kind, size := protowire.ConsumeTag(b)
		if size < 0 {
			return h, nil, damaged
		}

		b = b[size:]
		switch {
		case kind == protowire.VarintType && int(field) < len(numbers):
			var n uint64
			n, size = protowire.ConsumeVarint(b)
			numbers[field] = int64(n)
		case field == 5 && kind == protowire.BytesType:
			state, size = protowire.ConsumeBytes(b)
		default:
			size = protowire.ConsumeFieldValue(field, kind, b)
		}

		if size < 0 {
			return h, nil, damaged
		}

		b = b[size:]
	}

	version := event.Version(numbers[1])
	generation := numbers[9]
	switch {
	case generation > cp.Generation || version < 1:
		return h, nil, damaged
	case generation < cp.Generation:
		return h, nil, older
	case uint32(numbers[3]) != cp.StateVersion:
		return h, nil, foreign
	}

	return store.Head{
		Version:      version,
		Snapshot:     version,
		Offset:       numbers[2],
		RecordedTime: numbers[6],
		EffectiveMax: numbers[7],
	}, state, usable
}

// parseMarker parses a marker. cp has what it is compared with.
func parseMarker(b []byte, cp *store.Checkpoint) (*cqrsflowv1.CheckpointMarker, recordStatus) {
	m := &cqrsflowv1.CheckpointMarker{}
	switch err := proto.Unmarshal(b, m); {
	case err != nil:
		return nil, damaged
	case m.Generation < cp.Generation:
		return nil, older
	case m.Generation > cp.Generation || m.Window == nil || len(m.Window.Checksums) != len(m.Window.Pages) ||
		m.TopicId != fmt.Sprintf("%x", cp.EventsID) || m.StateVersion != cp.StateVersion:
		return nil, foreign
	}

	return m, usable
}
