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
	// NextEvent, NextOutcome and NextCommand are the offsets at which to continue reading the events, outcomes and
	// commands topics.
	NextEvent, NextOutcome, NextCommand int64
	// LastAppend is the offset of the last command that appended events; -1 before the first.
	LastAppend int64
	// Recorded is the recorded time of the last event, in nanoseconds since 1970.
	Recorded int64
	// The deduplication window is divided into epochs: groups of consecutive commands that expire together. Epoch is
	// the number of the current epoch. EpochCount is the number of its entries, and EpochBegan is the recorded time of
	// its first entry, in nanoseconds since 1970.
	Epoch, EpochCount, EpochBegan int64
	// Generation is the log's generation when the store was built. The generation changes with each recovery from a
	// loss of data (see topology.Recovery). It is 0 if the log had never lost data.
	Generation int64
	// Events is the number of events before NextEvent.
	Events int64
	// Permanent summarizes the commands of these events that have permanent IDs.
	Permanent PermanentSummary
	// Round is the offset of the first event after the last snapshot round began. When a stream first changes after the
	// round began, the stream gets a Mark with this offset, so that the next round writes the stream's snapshot.
	Round int64
	// LastEvent and LastOutcome are the last records that the store reflects, and LastSnapshot is the last record that
	// a snapshot round of this store has written. The store is valid only while the log has them as committed.
	LastEvent, LastOutcome, LastSnapshot RecordID
}

// RecordID identifies a record within its partition. The zero value means that there is no such record.
type RecordID struct {
	// Next is the offset after the record.
	Next                      int64
	ProducerID, ProducerEpoch int64
}

const (
	// storeFormat is the version of the store's format. A store with another version is rebuilt.
	storeFormat = 11

	// An encoded checkpoint consists of storeFormat (1 byte), StateVersion, EventsID, and the int64 fields.
	stateVersionLen = 4
	eventsIDLen     = 16
	numberLen       = 8
	numberCount     = 22
	checkpointLen   = 1 + stateVersionLen + eventsIDLen + numberCount*numberLen
)

// numbers returns the int64 fields, in the order in which they are encoded.
func (c *Checkpoint) numbers() [numberCount]*int64 {
	return [numberCount]*int64{
		&c.NextEvent, &c.NextOutcome, &c.NextCommand, &c.LastAppend, &c.Epoch, &c.EpochCount,
		&c.EpochBegan, &c.Generation, &c.Events, &c.Round, &c.Recorded, &c.Permanent.Count, &c.Permanent.Checksum,
		&c.LastEvent.Next, &c.LastEvent.ProducerID, &c.LastEvent.ProducerEpoch,
		&c.LastOutcome.Next, &c.LastOutcome.ProducerID, &c.LastOutcome.ProducerEpoch,
		&c.LastSnapshot.Next, &c.LastSnapshot.ProducerID, &c.LastSnapshot.ProducerEpoch,
	}
}

// append appends the encoded checkpoint to b.
func (c *Checkpoint) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(append(b, storeFormat), c.StateVersion)
	b = append(b, c.EventsID[:]...)
	for _, n := range c.numbers() {
		b = binary.BigEndian.AppendUint64(b, uint64(*n))
	}

	return b
}

// parseCheckpoint reverses Checkpoint.append.
func parseCheckpoint(data []byte) (Checkpoint, error) {
	var checkpoint Checkpoint
	if len(data) != checkpointLen || data[0] != storeFormat {
		return checkpoint, fmt.Errorf("%w: a local checkpoint of %d bytes", event.ErrUndecodable, len(data))
	}

	data = data[1:]
	checkpoint.StateVersion = binary.BigEndian.Uint32(data)
	const numbersStart = stateVersionLen + eventsIDLen
	copy(checkpoint.EventsID[:], data[stateVersionLen:numbersStart])
	for i, n := range checkpoint.numbers() {
		*n = int64(binary.BigEndian.Uint64(data[numbersStart+numberLen*i:]))
	}

	return checkpoint, nil
}

// Checkpoint returns the store's checkpoint. ok is false if the store is empty, or was not written completely.
func (s *Store) Checkpoint() (c Checkpoint, ok bool, err error) {
	ok, err = s.get([]byte{kindCheckpoint}, func(b []byte) error {
		c, err = parseCheckpoint(b)
		return err
	})
	return c, ok, err
}
