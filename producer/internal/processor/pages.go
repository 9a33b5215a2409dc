package processor

import (
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The commands of the deduplication window are also written to the snapshots topic. Otherwise a new owner would have to
// read all commands of the last day. They are written in pages, with many commands in one record. When the commands of
// a page have left the window, a later page reuses its record key. So Kafka's compaction keeps about as many pages as
// the window needs.

// pageKeyPrefix is the prefix of a page's record key. The page number follows it.
const pageKeyPrefix = "!known/"

// writePage writes the next page of commands that were accepted since the last snapshot round, including commands that
// were accepted after the current round began.
func (p *partition) writePage(emit emit) error {
	current := &p.round
	step := &p.overlay.round
	page, next, err := p.store.Page(current.window, current.lastMarker.GetCommandOffset())
	step.window = next
	if err != nil || len(page.Commands) == 0 {
		return err
	}

	// Pages must expire in the order of their commands. The pages of an adopted marker can be in a later epoch than the
	// commands after them (see translateWindow).
	page.Epoch = max(page.Epoch, current.lastMarker.GetWindow().GetEpoch())
	value, err := proto.Marshal(&cqrsflowv1.KnownCommands{
		Epoch:      page.Epoch,
		Generation: p.cp.Generation,
		Commands:   page.Commands,
	})
	if err != nil {
		return err
	}

	window := proto.CloneOf(current.marker.Window)
	slot := slices.IndexFunc(window.Pages, func(e int64) bool { return store.Expired(e, window.Epoch) })
	if slot < 0 {
		slot = len(window.Pages)
		window.Pages = append(window.Pages, 0)
		window.Checksums = append(window.Checksums, 0)
	}

	window.Pages[slot] = page.Epoch
	window.Checksums[slot] = crc32.ChecksumIEEE(value)
	step.pages = window
	emit(&kgo.Record{
		Topic:     p.topics.Snapshots,
		Partition: p.number,
		Key:       []byte(pageKeyPrefix + strconv.Itoa(slot)),
		Value:     value,
	})
	return nil
}

// savePage passes a page of the given generation of the log to the loader.
func savePage(snapshotLoader *store.SnapshotLoader, rec *kgo.Record, generation int64) (recordStatus, error) {
	var page cqrsflowv1.KnownCommands
	number, err := strconv.Atoi(string(rec.Key[len(pageKeyPrefix):]))
	if err != nil || proto.Unmarshal(rec.Value, &page) != nil {
		return recordDamaged, nil //nolint:nilerr // the log has the commands
	}
	if page.Generation != generation {
		return recordOutdated, nil
	}

	id := store.PageID{Number: number, Checksum: crc32.ChecksumIEEE(rec.Value)}
	return recordUsable, snapshotLoader.SavePage(id, page.Commands)
}

// neededPages returns the pages of a marker's window that have not expired, with their epochs. The topic can lack such
// a page if owners have separate stores, because each owner continues from the last snapshot round in its store.
func neededPages(window *cqrsflowv1.KnownWindow) map[store.PageID]int64 {
	epochs := map[store.PageID]int64{}
	for number, epoch := range window.GetPages() {
		if !store.Expired(epoch, window.Epoch) {
			epochs[store.PageID{Number: number, Checksum: window.Checksums[number]}] = epoch
		}
	}

	return epochs
}
