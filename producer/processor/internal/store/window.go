package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// Window is the size of the deduplication window. The window contains at least the last Count commands that are younger
// than Age, and all commands that are younger than MinAge.
type Window struct {
	Count       int64
	Age, MinAge time.Duration
}

// Accepted is an accepted command.
type Accepted struct {
	// Offset is the command's offset. Recorded is when it was decided, in nanoseconds since 1970.
	Offset, Recorded int64
	// Version is the stream's version after the command. Types are the types of the events that the command appended,
	// up to that version.
	Version event.Version
	Types   []string
	// Steps are the events of a transaction, instead of Types.
	Steps []event.Ref
	// Digest is the digest of the command's type and body. HasDigest is false if the command's outcome was missing, and
	// the entry was restored from its events.
	Digest    Digest
	HasDigest bool
}

// Digest distinguishes a repeated command from another one with the same ID.
type Digest [16]byte

// SetDigest sets the digest from an outcome, if it has one.
func (k *Accepted) SetDigest(b []byte) {
	k.HasDigest = len(b) == len(k.Digest)
	if k.HasDigest {
		k.Digest = Digest(b)
	}
}

// Refs returns the events that the command appended.
func (k *Accepted) Refs() []event.Ref {
	if len(k.Steps) > 0 {
		return k.Steps
	}

	refs := make([]event.Ref, len(k.Types))
	for i, t := range k.Types {
		refs[i] = event.Ref{Type: t, Version: k.Version - event.Version(len(k.Types)-1-i)}
	}

	return refs
}

func (k *Accepted) append(b []byte) []byte {
	for _, n := range [...]int64{k.Offset, k.Recorded, int64(k.Version)} {
		b = binary.AppendVarint(b, n)
	}

	if k.HasDigest {
		b = append(append(b, byte(len(k.Digest))), k.Digest[:]...)
	} else {
		b = append(b, 0)
	}

	for _, t := range k.Types {
		b = appendText(b, t)
	}

	if len(k.Steps) > 0 {
		b = appendText(b, "") // no type is empty
	}

	for _, r := range k.Steps {
		b = appendText(b, r.Type)
		b = appendText(b, r.Aggregate)
		b = appendText(b, string(r.Stream))
		b = appendText(b, strconv.FormatInt(int64(r.Version), 10))
	}

	return b
}

func parseAccepted(b []byte) (Accepted, error) {
	var accepted Accepted
	errUndecodable := fmt.Errorf("%w: a local window entry", event.ErrUndecodable)
	for _, n := range [...]*int64{&accepted.Offset, &accepted.Recorded, (*int64)(&accepted.Version)} {
		v, size := binary.Varint(b)
		if size <= 0 {
			return accepted, errUndecodable
		}

		*n = v
		b = b[size:]
	}

	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return accepted, errUndecodable
	}

	accepted.SetDigest(b[1 : 1+int(b[0])])
	b = b[1+int(b[0]):]
	for len(b) > 0 {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			return accepted, errUndecodable
		}

		accepted.Types = append(accepted.Types, string(b[size:size+int(n)]))
		b = b[size+int(n):]
	}

	if len(accepted.Types) == 0 || accepted.Types[0] != "" {
		return accepted, nil
	}

	// An empty first type marks a transaction. Each of its events is encoded as four texts.
	texts := accepted.Types[1:]
	accepted.Types = nil
	for ; len(texts) >= 4; texts = texts[4:] {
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

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// CommandKey identifies an accepted command. It is 128 bits of SHA-256, so collisions are not feasible, even deliberate
// ones.
type CommandKey [16]byte

// The window consists of epochs, and the oldest epoch is deleted as a whole. An epoch ends when it has a quarter of
// Window.Count commands (but not before a quarter of Window.MinAge has passed), or when it is a quarter of Window.Age
// old. Of any seven epochs that have ended, at least four ended for the same reason. So keeping these seven and the
// current epoch ensures that no command is deleted too early.
const (
	windowEpochs   = 8
	epochsPerLimit = 4
)

// Expired reports whether an epoch has left the window whose latest epoch is current.
func Expired(epoch, current int64) bool { return epoch <= current-windowEpochs }

// Accepted looks up a command in the epochs of the window, the latest first.
func (s *Store) Accepted(epoch int64, key CommandKey) (k Accepted, ok bool, err error) {
	if !s.filter.mayContain(key) {
		return k, false, nil
	}

	for e := epoch; e >= 0 && e > epoch-windowEpochs; e-- {
		s.buf = appendAcceptedKey(s.buf[:0], e, key)
		ok, err = s.get(s.buf, func(b []byte) error {
			k, err = parseAccepted(b)
			return err
		})
		if ok || err != nil {
			break
		}
	}

	return k, ok, err
}

// assignEpoch returns the epoch for the next command of the window, which was decided at the time recorded, and counts
// the command. If the current epoch has ended, it begins a new epoch. The caller must then call expire.
func (c *Checkpoint) assignEpoch(window Window, recorded int64) int64 {
	if c.EpochCount == 0 {
		c.EpochBegan = recorded
	}

	age := recorded - c.EpochBegan
	full := c.EpochCount >= max(1, window.Count/epochsPerLimit) && age >= int64(window.MinAge)/epochsPerLimit
	old := age >= int64(window.Age)/epochsPerLimit
	if full || old {
		c.Epoch++
		c.EpochCount = 0
		c.EpochBegan = recorded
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

// Page is a part of the window, of one epoch, as it is written to the snapshots topic: for each command its key, the
// length of its entry as a varint, and the entry.
type Page struct {
	Epoch    int64
	Commands []byte
}

const (
	// pageBytes is the approximate size of a page.
	pageBytes = 512 << 10
	// pageScan is how many of the window's commands are looked at for one page.
	pageScan = 20_000
)

// EpochStart is the position in the window at which an epoch begins.
func EpochStart(epoch int64) Cursor { return appendEpoch(nil, epoch) }

// Page returns the next page of the commands whose offset is at least since. The page may be empty. next is the
// position at which to continue, or nil at the end of the window.
func (s *Store) Page(from Cursor, since int64) (page Page, next Cursor, err error) {
	seen := 0
	err = s.scan(from, []byte{kAccepted + 1}, func(key, value []byte) bool {
		epoch := epochIn(key)
		seen++
		full := len(page.Commands)+len(value) > pageBytes || epoch != page.Epoch
		if seen > pageScan || (len(page.Commands) > 0 && full) {
			next = bytes.Clone(key)
			return false
		}

		if offset, _ := binary.Varint(value); offset >= since {
			page.Epoch = epoch
			page.Commands = append(page.Commands, key[numberedPrefixLen:]...)
			page.Commands = binary.AppendUvarint(page.Commands, uint64(len(value)))
			page.Commands = append(page.Commands, value...)
		}

		return true
	})
	return page, next, err
}
