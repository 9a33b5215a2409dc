package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
)

// Accepted is the entry of an accepted command in the deduplication window.
type Accepted struct {
	// Offset is the command's offset. Recorded is the time from which its age is counted, in nanoseconds since 1970.
	Offset, Recorded int64
	// Version is the stream's version after the command. Types are the types of the events that the command appended,
	// up to that version.
	Version event.Version
	Types   []string
	// Steps lists the events if the command is a transaction. Types is then empty.
	Steps []event.Ref
	// Digest is the digest of the command's type and body. HasDigest is false if the command's outcome was missing, and
	// the entry was restored from its events.
	Digest    Digest
	HasDigest bool
	Kind      EntryKind
}

// EntryKind says what an entry of the window stands for.
type EntryKind byte

const (
	// AcceptedCommand is the ID of an accepted command.
	AcceptedCommand EntryKind = iota
	// RefusedSignature is the signature of a command that was refused.
	RefusedSignature
	// AcceptedSignature is the signature of a repetition, or of an accepted command that was read again.
	AcceptedSignature
)

// Digest distinguishes a repeated command from another one with the same ID.
type Digest [16]byte

// SetDigest sets the digest from the Digest field of an outcome. If that field is empty or has a wrong length,
// HasDigest becomes false.
func (a *Accepted) SetDigest(digest []byte) {
	a.HasDigest = len(digest) == len(a.Digest)
	if a.HasDigest {
		a.Digest = Digest(digest)
	}
}

// HasEvents reports whether the command has appended events.
func (a *Accepted) HasEvents() bool { return len(a.Types)+len(a.Steps) > 0 }

// Refs returns the events that the command appended.
func (a *Accepted) Refs() []event.Ref {
	if len(a.Steps) > 0 {
		return a.Steps
	}

	refs := make([]event.Ref, len(a.Types))
	for i, eventType := range a.Types {
		refs[i] = event.Ref{Type: eventType, Version: a.Version - event.Version(len(a.Types)-1-i)}
	}

	return refs
}

// digestLengthBits is the number of low bits that the length of the digest has in its byte. The other bits contain the
// kind.
const digestLengthBits = 5

// append appends the encoded entry to b.
func (a *Accepted) append(b []byte) []byte {
	for _, n := range [...]int64{a.Offset, a.Recorded, int64(a.Version)} {
		b = binary.AppendVarint(b, n)
	}

	kind := byte(a.Kind) << digestLengthBits
	if a.HasDigest {
		b = append(append(b, kind|byte(len(a.Digest))), a.Digest[:]...)
	} else {
		b = append(b, kind)
	}

	for _, eventType := range a.Types {
		b = appendText(b, eventType)
	}

	if len(a.Steps) > 0 {
		b = appendText(b, "") // marks a transaction, because no event type is empty
	}

	for _, ref := range a.Steps {
		b = appendText(b, ref.Type)
		b = appendText(b, ref.Aggregate)
		b = appendText(b, string(ref.Stream))
		b = appendText(b, strconv.FormatInt(int64(ref.Version), 10))
	}

	return b
}

// parseAccepted reverses Accepted.append.
func parseAccepted(data []byte) (Accepted, error) {
	var accepted Accepted
	errUndecodable := fmt.Errorf("%w: a local window entry", event.ErrUndecodable)
	for _, n := range [...]*int64{&accepted.Offset, &accepted.Recorded, (*int64)(&accepted.Version)} {
		v, size := binary.Varint(data)
		if size <= 0 {
			return accepted, errUndecodable
		}

		*n = v
		data = data[size:]
	}

	if len(data) == 0 {
		return accepted, errUndecodable
	}

	accepted.Kind = EntryKind(data[0] >> digestLengthBits)
	digestEnd := 1 + int(data[0]&(1<<digestLengthBits-1))
	if len(data) < digestEnd {
		return accepted, errUndecodable
	}

	accepted.SetDigest(data[1:digestEnd])
	data = data[digestEnd:]
	for len(data) > 0 {
		n, size := binary.Uvarint(data)
		if size <= 0 || n > uint64(len(data)-size) {
			return accepted, errUndecodable
		}

		accepted.Types = append(accepted.Types, string(data[size:size+int(n)]))
		data = data[size+int(n):]
	}

	if len(accepted.Types) == 0 || accepted.Types[0] != "" {
		return accepted, nil
	}

	// An empty first type marks a transaction. Each of its events is encoded as four texts: type, aggregate type,
	// stream ID and version.
	const textsPerEvent = 4
	texts := accepted.Types[1:]
	accepted.Types = nil
	for ; len(texts) >= textsPerEvent; texts = texts[textsPerEvent:] {
		version, err := strconv.ParseInt(texts[3], 10, 64)
		if err != nil {
			return accepted, errUndecodable
		}

		accepted.Steps = append(accepted.Steps, event.Ref{
			Type:      texts[0],
			Aggregate: texts[1],
			Stream:    event.StreamID(texts[2]),
			Version:   event.Version(version),
		})
	}

	return accepted, nil
}

// appendText appends the length of a text as a varint, and then the text.
func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// CommandKey identifies an accepted command. It is 128 bits of SHA-256, so collisions are not feasible, even deliberate
// ones.
type CommandKey [16]byte

// The window consists of epochs: groups of consecutive entries that expire together. Only time ends an epoch, never its
// size. The store keeps the current epoch and the seven before it, each of which has lasted at least a seventh of the
// window. So an entry stays for the whole window, and under a steady load for at most a seventh longer.
const windowEpochs = 8

// epochLength returns the time after which an epoch ends, in nanoseconds. It is rounded up.
func epochLength(window time.Duration) int64 {
	const endedEpochs = windowEpochs - 1
	return (int64(window) + endedEpochs - 1) / endedEpochs
}

// wrongClockGap is how far the time of an entry must be before the beginning of its epoch to show that the beginning
// comes from a wrong clock.
const wrongClockGap = 24 * time.Hour

// ExpiredEpoch is an epoch that has left every window.
const ExpiredEpoch = -windowEpochs

// Expired reports whether an epoch has left the window. currentEpoch is the window's latest epoch.
func Expired(epoch, currentEpoch int64) bool { return epoch <= currentEpoch-windowEpochs }

// Accepted looks up a command in the epochs of the window, the latest first.
func (s *Store) Accepted(currentEpoch int64, key CommandKey) (accepted Accepted, ok bool, err error) {
	first, last := s.filter.epochsOf(key)
	for e := min(last, currentEpoch); e >= first && !Expired(e, currentEpoch); e-- {
		s.buf = appendAcceptedKey(s.buf[:0], e, key)
		ok, err = s.get(s.buf, func(b []byte) error {
			accepted, err = parseAccepted(b)
			return err
		})
		if ok || err != nil {
			break
		}
	}

	return accepted, ok, err
}

// assignEpoch returns the epoch for the next entry of the window, and counts the entry. If the current epoch has ended,
// it begins a new epoch. The caller must then call expire.
func (c *Checkpoint) assignEpoch(window time.Duration, entry *Accepted) int64 {
	age := entry.Recorded - c.EpochBegan
	switch {
	case c.EpochCount == 0 && c.EpochBegan == 0:
		c.EpochBegan = entry.Recorded
	case age < -int64(wrongClockGap):
		// The window would otherwise grow until the wrong time is reached.
		c.EpochBegan = entry.Recorded
	case age >= epochLength(window):
		c.Epoch++
		c.EpochCount = 0
		c.EpochBegan = entry.Recorded
	}

	c.EpochCount++
	return c.Epoch
}

// expire deletes the epochs that have left the window.
func expire(w pebble.Writer, epoch int64) error {
	if epoch < windowEpochs {
		return nil
	}

	return w.DeleteRange(appendEpoch(nil, 0), appendEpoch(nil, epoch-windowEpochs+1), pebble.NoSync)
}

// Page is a group of accepted commands of one epoch, in the form that is written to the snapshots topic. For each
// command, Commands contains its key, the length of its entry as a varint, and the entry.
type Page struct {
	Epoch    int64
	Commands []byte
}

const (
	// pageBytes is the approximate size of a page.
	pageBytes = 512 << 10
	// pageScan is how many of the window's commands one call of FillPage looks at.
	pageScan = 20_000
)

// EpochStart is the position in the window at which an epoch begins.
func EpochStart(epoch int64) Cursor { return appendEpoch(nil, epoch) }

// FillPage adds the next commands whose offset is at least minOffset to a page. next is the position at which to
// continue, or nil at the end of the window. isComplete is false if the next call can add more commands to the page. A
// complete page may be empty. Unless maxBytes is 0, it lowers the size of the page.
func (s *Store) FillPage(
	page *Page, from Cursor, minOffset int64, maxBytes int,
) (next Cursor, isComplete bool, err error) {
	maxBytes = limitPage(maxBytes)
	seen := 0
	isComplete = true
	err = s.scan(from, []byte{kindAccepted + 1}, func(key, value []byte) bool {
		epoch := epochIn(key)
		seen++
		fits := len(page.Commands) == 0 || (epoch == page.Epoch && len(page.Commands)+len(value) <= maxBytes)
		if seen > pageScan || !fits {
			next = bytes.Clone(key)
			isComplete = !fits
			return false
		}

		if offset, _ := binary.Varint(value); offset >= minOffset {
			if page.Commands == nil {
				page.Commands = make([]byte, 0, pageBytes)
			}

			page.Epoch = epoch
			page.Commands = appendPageEntry(page.Commands, CommandKey(key[numberedPrefixLen:]), value)
		}

		return true
	})
	return next, isComplete, err
}

// limitPage returns the size of a page that may have maxBytes. 0 means no limit.
func limitPage(maxBytes int) int {
	if maxBytes == 0 {
		return pageBytes
	}

	return min(maxBytes, pageBytes)
}

// appendPageEntry appends a command to the commands of a page.
func appendPageEntry(commands []byte, key CommandKey, value []byte) []byte {
	commands = append(commands, key[:]...)
	commands = binary.AppendUvarint(commands, uint64(len(value)))
	return append(commands, value...)
}

// cutPageEntry returns the first command of a page, and the remaining commands. ok is false if the page is damaged.
func cutPageEntry(commands []byte) (key CommandKey, value, rest []byte, ok bool) {
	if len(commands) < len(key) {
		return key, nil, nil, false
	}

	value, size := protowire.ConsumeBytes(commands[len(key):])
	if size < 0 {
		return key, nil, nil, false
	}

	return CommandKey(commands), value, commands[len(key)+size:], true
}
