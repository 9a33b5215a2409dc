package processor

import (
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/processor/internal/store"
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

// loadPage adds the commands of a page to the loader, and adds the page's checksum to the readChecksums set. If the
// page belongs to an incomplete snapshot round, its commands are later read again from the log, which is harmless.
func loadPage(
	snapshotLoader *store.SnapshotLoader,
	rec *kgo.Record,
	generation int64,
	readChecksums map[uint32]bool,
) (status recordStatus, err error) {
	var page cqrsflowv1.KnownCommands
	if err := proto.Unmarshal(rec.Value, &page); err != nil {
		return recordDamaged, nil //nolint:nilerr // the log has the commands
	}
	if page.Generation != generation {
		return recordOutdated, nil
	}

	readChecksums[crc32.ChecksumIEEE(rec.Value)] = true
	intact, err := snapshotLoader.AddPage(store.Page{Epoch: page.Epoch, Commands: page.Commands})
	if err != nil || !intact {
		return recordDamaged, err
	}

	return recordUsable, nil
}

// lacksPages reports whether a page is missing: the window in a round's marker lists the page, but no page with that
// checksum was read. The page was then lost or overwritten. A page can be overwritten when owners have separate stores,
// because each owner continues from the last snapshot round in its store.
func lacksPages(window *cqrsflowv1.KnownWindow, readChecksums map[uint32]bool) bool {
	for slot, epoch := range window.GetPages() {
		if !store.Expired(epoch, window.Epoch) && !readChecksums[window.Checksums[slot]] {
			return true
		}
	}

	return false
}
