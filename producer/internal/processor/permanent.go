package processor

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// A command with a permanent ID appends events at most once (ADR 73). Like any accepted command, it is in the
// deduplication window for a while, where its content can be compared. If it has appended events, the store also has a
// permanent entry for it. A loader derives that entry from the events, so it survives whatever they survive.
//
// Snapshot rounds write each new entry to the snapshots topic. The record key of a page names the numbers of its
// entries, so no owner can replace a page by one with other entries, and a marker need not list the pages.

// permanentKeyPrefix is the prefix of the record key of such a page.
const permanentKeyPrefix = "!permanent/"

// findAccepted returns the accepted command with a key and an ID, or nil. An error means that the store has failed.
func (p *partition) findAccepted(key store.CommandKey, id string) (*store.Accepted, error) {
	recent, err := p.lookup(key)
	if err != nil || !wire.IsPermanentID(id) || (recent != nil && recent.HasEvents()) {
		return recent, err
	}

	// An entry without events can be outdated, because its command may have been decided again.
	accepted, found, err := p.store.Permanent(key)
	if err != nil {
		p.damaged = true
		return nil, err
	}
	if !found {
		return recent, nil
	}

	return new(accepted), nil
}

// writePermanentPage writes the next page of the current snapshot round, and reports whether there was one.
func (p *partition) writePermanentPage(emit emit) (bool, error) {
	page, err := p.store.UnwrittenPage(p.round.marker.PermanentCount, p.limits.pageBytes)
	if err != nil || len(page.Commands) == 0 {
		return false, err
	}

	value, err := proto.Marshal(&cqrsflowv1.PermanentCommands{
		First:      page.First,
		Generation: p.cp.Generation,
		Commands:   page.Commands,
	})
	if err != nil {
		return false, err
	}

	key := fmt.Appendf(nil, "%s%d-%d", permanentKeyPrefix, page.First, page.End)
	emit(&kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: key, Value: value})
	p.overlay.round.permanentEnd = page.End
	return true, nil
}

// savePermanentPage passes a page of the given generation of the log to the loader.
func savePermanentPage(loader *store.SnapshotLoader, rec *kgo.Record, generation int64) (recordStatus, error) {
	var page cqrsflowv1.PermanentCommands
	if proto.Unmarshal(rec.Value, &page) != nil || page.Generation != generation {
		return recordOutdated, nil //nolint:nilerr // the marker's checksum shows whether the page is needed
	}

	return recordUsable, loader.SavePermanentPage(page.First, page.Commands)
}

// permanentSummaryOf returns the summary in a marker, which may be nil.
func permanentSummaryOf(marker *cqrsflowv1.CheckpointMarker) store.PermanentSummary {
	return store.PermanentSummary{Count: marker.GetPermanentCount(), Checksum: marker.GetPermanentChecksum()}
}
