package processor

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The window's commands are in the snapshots topic, too. Otherwise a new owner would have to read all commands of the
// last day. They are written in pages, many to a record. A page whose epoch has left the window is overwritten by a
// later one, so compaction keeps about as many pages as the window needs.

const (
	// pageKey begins the keys of pages, which end with their number.
	pageKey = "!known/"
	// pageBytes is the approximate size of a page.
	pageBytes = 512 << 10
	// pageScan is how many of the window's commands one step looks at, to find those since the last round.
	pageScan = 20_000
)

// writePage writes the next page of commands that were accepted since the last round, including those since this one
// began.
func (p *partition) writePage(emit emit) error {
	r, step := &p.round, &p.over.round
	from := r.done.GetCommandOffset()
	var commands, next []byte
	var epoch int64
	seen := 0
	err := p.store.scan(r.window, []byte{kKnown + 1}, func(key, value []byte) bool {
		e := int64(binary.BigEndian.Uint64(key[1:]))
		if seen++; seen > pageScan || len(commands) > 0 && (len(commands)+len(value) > pageBytes || e != epoch) {
			next = bytes.Clone(key)
			return false
		}
		if offset, _ := binary.Varint(value); offset >= from {
			epoch = e
			commands = append(commands, key[len(key)-len(commandKey{}):]...)
			commands = append(binary.AppendUvarint(commands, uint64(len(value))), value...)
		}
		return true
	})
	if err != nil {
		return err
	}
	step.window = next
	if len(commands) == 0 {
		return nil
	}
	value, err := proto.Marshal(&cqrsflowv1.KnownCommands{Epoch: epoch, Generation: p.cp.Generation, Commands: commands})
	if err != nil {
		return err
	}
	w := proto.CloneOf(r.marker.Window)
	n := slices.IndexFunc(w.Pages, func(e int64) bool { return e <= w.Epoch-epochs })
	if n < 0 {
		n, w.Pages, w.Checksums = len(w.Pages), append(w.Pages, 0), append(w.Checksums, 0)
	}
	w.Pages[n], w.Checksums[n] = epoch, crc32.ChecksumIEEE(value)
	step.pages = w
	emit(&kgo.Record{Topic: p.topics.Snapshots, Partition: p.number, Key: []byte(pageKey + strconv.Itoa(n)), Value: value})
	return nil
}

// page adds the commands of a page. Those of a round that was not completed are read again from the log, which does no
// harm.
func (b *baseline) page(r *kgo.Record) (is fitness, err error) {
	var page cqrsflowv1.KnownCommands
	if err := proto.Unmarshal(r.Value, &page); err != nil {
		return damaged, nil //nolint:nilerr // the log has the commands
	}
	if page.Generation != b.cp.Generation {
		return older, nil
	}
	b.pages[crc32.ChecksumIEEE(r.Value)] = true
	b.key = appendEpoch(b.key[:0], page.Epoch)
	prefix, width := len(b.key), len(commandKey{})
	for rest := page.Commands; len(rest) > 0; {
		if len(rest) < width {
			return damaged, nil
		}
		b.key = append(b.key[:prefix], rest[:width]...)
		b.p.filter.add(commandKey(rest), page.Epoch)
		size, n := binary.Uvarint(rest[width:])
		if n <= 0 || size > uint64(len(rest)-width-n) {
			return damaged, nil
		}
		value := rest[width+n:][:size]
		if err := b.add(b.known, sortedKnown, value); err != nil {
			return usable, err
		}
		rest = rest[width+n+len(value):]
	}
	return usable, nil
}

// lacksPages reports whether a page that the marker's window needs was lost, or overwritten: owners with stores of their own
// each continue their own last round.
func (b *baseline) lacksPages() bool {
	window := b.marker.GetWindow()
	for n, epoch := range window.GetPages() {
		if epoch > window.Epoch-epochs && !b.pages[window.Checksums[n]] {
			return true
		}
	}
	return false
}
