package processor

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The commands of the deduplication window are also written to the snapshots topic. Otherwise a new owner would have to
// read all commands of the last day. They are written in pages, with many commands in one record. A slot consists of
// consecutive pages of one round and one epoch, and the marker lists the epoch and the checksum of each slot. When the
// commands of a slot have left the window, later pages reuse its record keys. So Kafka's compaction keeps about as many
// pages as the window needs.

const (
	// pageKeyPrefix begins the record key of a slot's first page. The number of the slot follows it.
	pageKeyPrefix = "!known/"
	// laterPageKeyPrefix begins the record keys of the other pages. "<slot>/<page>" follows it.
	laterPageKeyPrefix = "!known-more/"
)

// pagesPerSlot returns how many pages a slot can get if the marker lists a number of slots. A slot has one page until
// the window has about a gigabyte. From then on, the marker grows only with the square root of the window's size,
// because it must fit into one record.
func pagesPerSlot(slots int) int {
	const slotsPerStep = 2048
	return 1 + slots/slotsPerStep
}

// slot is a slot to which a round has written pages. The zero value has no pages.
type slot struct {
	number, pages int
	epoch         int64
	checksum      uint32
}

// windowProgress is how far a snapshot round has written the deduplication window.
type windowProgress struct {
	// next is the position in the window at which the round continues, or nil once the window is written.
	next store.Cursor
	// page contains the commands that have been read, but do not fill a page yet.
	page store.Page
	// slot is the slot of the last page.
	slot slot
}

// advanceWindow reads the next commands that were accepted since the last snapshot round, including commands that were
// accepted after the current round began. It writes them if they complete a page.
func (p *partition) advanceWindow(emit emit) error {
	progress := &p.overlay.round.window
	minOffset := p.round.lastMarker.GetCommandOffset()
	next, isComplete, err := p.store.FillPage(&progress.page, progress.next, minOffset, p.limits.pageBytes)
	progress.next = next
	if err != nil || !isComplete || len(progress.page.Commands) == 0 {
		return err
	}

	page := progress.page
	progress.page = store.Page{}
	return p.writePage(page, emit)
}

// writePage writes a page to its slot.
func (p *partition) writePage(page store.Page, emit emit) error {
	// Pages must expire in the order of their commands. The pages of an adopted marker can be in a later epoch than the
	// commands after them (see translateWindow).
	epoch := max(page.Epoch, p.round.lastMarker.GetWindow().GetEpoch())
	value, err := proto.Marshal(&cqrsflowv1.KnownCommands{
		Epoch:      epoch,
		Generation: p.cp.Generation,
		Commands:   page.Commands,
	})
	if err != nil {
		return err
	}

	target := p.round.slotFor(epoch)
	key := pageKeyPrefix + strconv.Itoa(target.number)
	if target.pages > 0 {
		key = fmt.Sprintf("%s%d/%d", laterPageKeyPrefix, target.number, target.pages)
	}

	target.pages++
	target.checksum = crc32.Update(target.checksum, crc32.IEEETable, value)
	p.overlay.round.window.slot = target
	emit(&kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: []byte(key), Value: value})
	return nil
}

// slotFor returns the slot for the round's next page, which is in an epoch.
func (r *round) slotFor(epoch int64) slot {
	epochs := r.marker.Window.Pages
	if last := r.window.slot; last.pages > 0 && last.pages < pagesPerSlot(len(epochs)) && last.epoch == epoch {
		return last
	}

	// A restore needs the slots of the last marker until this round is complete.
	lastEpoch := r.lastMarker.GetWindow().GetEpoch()
	number := slices.IndexFunc(epochs, func(e int64) bool { return store.Expired(e, lastEpoch) })
	if number < 0 {
		number = len(epochs)
	}

	return slot{number: number, epoch: epoch}
}

// listIn records the slot in the window of a marker, unless it has no pages.
func (s slot) listIn(window *cqrsflowv1.KnownWindow) {
	switch {
	case s.pages == 0:
	case s.number == len(window.Pages):
		window.Pages = append(window.Pages, s.epoch)
		window.Checksums = append(window.Checksums, s.checksum)
	default:
		window.Pages[s.number] = s.epoch
		window.Checksums[s.number] = s.checksum
	}
}

// pageReader passes the pages of one generation of the log from the snapshots topic to a loader.
type pageReader struct {
	loader     *store.SnapshotLoader
	generation int64
	// checksums contains the checksum of each slot that has been saved.
	checksums map[int]uint32
}

func newPageReader(loader *store.SnapshotLoader, generation int64) *pageReader {
	return &pageReader{loader: loader, generation: generation, checksums: map[int]uint32{}}
}

// save saves the next page of the topic.
func (r *pageReader) save(rec *kgo.Record) (recordStatus, error) {
	slotText, isFirst := strings.CutPrefix(string(rec.Key), pageKeyPrefix)
	if !isFirst {
		slotText, _, _ = strings.Cut(strings.TrimPrefix(slotText, laterPageKeyPrefix), "/")
	}

	var page cqrsflowv1.KnownCommands
	number, err := strconv.Atoi(slotText)
	if err != nil || proto.Unmarshal(rec.Value, &page) != nil {
		return recordDamaged, nil //nolint:nilerr // the log has the commands
	}
	if page.Generation != r.generation {
		return recordOutdated, nil
	}

	if isFirst {
		r.checksums[number] = 0
	}

	r.checksums[number] = crc32.Update(r.checksums[number], crc32.IEEETable, rec.Value)
	return recordUsable, r.loader.SavePage(number, isFirst, page.Commands)
}

// load adds the slots of a marker's window that have not expired to the loader. It reports false if one of them is
// missing or differs. That can happen if owners have separate stores, because each owner continues from the last
// snapshot round in its store.
func (r *pageReader) load(ctx context.Context, window *cqrsflowv1.KnownWindow) (intact bool, err error) {
	epochs := map[int]int64{}
	for number, epoch := range window.GetPages() {
		if store.Expired(epoch, window.Epoch) {
			continue
		}

		if checksum, isSaved := r.checksums[number]; !isSaved || checksum != window.Checksums[number] {
			return false, nil
		}

		epochs[number] = epoch
	}

	return r.loader.AddPages(ctx, epochs)
}
