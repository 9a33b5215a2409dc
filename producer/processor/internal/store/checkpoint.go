package store

import (
	"encoding/binary"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
)

// Checkpoint records how much of the log the store reflects.
type Checkpoint struct {
	// StateVersion is the version of the aggregate type that computed the states. If the version changes, the store
	// must be rebuilt.
	StateVersion uint32
	// EventsID is the events topic's ID.
	EventsID [16]byte
	// NextEvent, NextOutcome and NextCommand are the offsets at which to continue.
	NextEvent, NextOutcome, NextCommand int64
	// LastAppend is the offset of the last command that appended events; -1 before the first.
	LastAppend int64
	// Recorded is the recorded time of the last event, in nanoseconds since 1970.
	Recorded int64
	// Epoch is the deduplication window's current epoch. EpochCount is the number of its entries, and EpochBegan is the
	// recorded time of its first entry, in nanoseconds since 1970.
	Epoch, EpochCount, EpochBegan int64
	// Generation is the log's generation when the store was built (topology.Recovery). It is 0 if the log had never
	// lost data.
	Generation int64
	// Events is the number of events before NextEvent.
	Events int64
	// Round is the offset of the first event after the last snapshot round began. When a stream first changes after
	// that, it gets a mark with this offset, so that the next round writes its snapshot.
	Round int64
}

const (
	// storeFormat is the version of the store's format. A store with another version is rebuilt.
	storeFormat   = 7
	checkpointLen = 1 + 4 + 16 + 11*8
)

func (c *Checkpoint) numbers() [11]*int64 {
	return [11]*int64{
		&c.NextEvent, &c.NextOutcome, &c.NextCommand, &c.LastAppend, &c.Epoch, &c.EpochCount,
		&c.EpochBegan, &c.Generation, &c.Events, &c.Round, &c.Recorded,
	}
}

func (c *Checkpoint) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, storeFormat), c.StateVersion)
	b = append(b, c.EventsID[:]...)
	for _, n := range c.numbers() {
		b = binary.BigEndian.AppendUint64(b, uint64(*n))
	}

	return b
}

func parseCheckpoint(b []byte) (Checkpoint, error) {
	var c Checkpoint
	if len(b) != checkpointLen || b[0] != storeFormat {
		return c, fmt.Errorf("%w: a local checkpoint of %d bytes", event.ErrUndecodable, len(b))
	}

	b = b[1:]
	c.StateVersion = binary.BigEndian.Uint32(b)
	copy(c.EventsID[:], b[4:20])
	for i, n := range c.numbers() {
		*n = int64(binary.BigEndian.Uint64(b[20+8*i:]))
	}

	return c, nil
}

// Checkpoint returns the store's checkpoint. ok is false if the store is empty, or was not written completely.
func (s *Store) Checkpoint() (c Checkpoint, ok bool, err error) {
	ok, err = s.get([]byte{kCheckpoint}, func(b []byte) error {
		c, err = parseCheckpoint(b)
		return err
	})
	return c, ok, err
}
