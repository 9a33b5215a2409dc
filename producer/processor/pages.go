package processor

import (
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The window's commands are in the snapshots topic, too. Otherwise a new owner would have to read all commands of the
// last day. They are written in pages, many to a record. A page whose epoch has left the window is overwritten by a
// later one, so compaction keeps about as many pages as the window needs.

// pageKey begins the keys of pages, which end with their number.
const pageKey = "!known/"

// writePage writes the next page of commands that were accepted since the last round, including those since this one
// began.
func (p *partition) writePage(emit emit) error {
	r, step := &p.round, &p.overlay.round
	page, next, err := p.store.Page(r.window, r.done.GetCommandOffset())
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

	w := proto.CloneOf(r.marker.Window)
	n := slices.IndexFunc(w.Pages, func(e int64) bool { return store.Expired(e, w.Epoch) })
	if n < 0 {
		n = len(w.Pages)
		w.Pages = append(w.Pages, 0)
		w.Checksums = append(w.Checksums, 0)
	}

	w.Pages[n] = page.Epoch
	w.Checksums[n] = crc32.ChecksumIEEE(value)
	step.pages = w
	emit(&kgo.Record{
		Topic:     p.topics.Snapshots,
		Partition: p.number,
		Key:       []byte(pageKey + strconv.Itoa(n)),
		Value:     value,
	})
	return nil
}

// loadPage adds the commands of a page, and its checksum to those that were read. Those of a round that was not
// completed are read again from the log, which does no harm.
func loadPage(
	to *store.SnapshotLoader,
	r *kgo.Record,
	generation int64,
	read map[uint32]bool,
) (is recordStatus, err error) {
	var page cqrsflowv1.KnownCommands
	if err := proto.Unmarshal(r.Value, &page); err != nil {
		return damaged, nil //nolint:nilerr // the log has the commands
	}
	if page.Generation != generation {
		return older, nil
	}

	read[crc32.ChecksumIEEE(r.Value)] = true
	if intact, err := to.AddPage(store.Page{Epoch: page.Epoch, Commands: page.Commands}); err != nil || !intact {
		return damaged, err
	}

	return usable, nil
}

// lacksPages reports whether a page that the marker's window needs was lost, or overwritten: owners with stores of
// their own each continue their own last round.
func lacksPages(window *cqrsflowv1.KnownWindow, read map[uint32]bool) bool {
	for n, epoch := range window.GetPages() {
		if !store.Expired(epoch, window.Epoch) && !read[window.Checksums[n]] {
			return true
		}
	}

	return false
}
