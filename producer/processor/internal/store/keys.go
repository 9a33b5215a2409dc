package store

import (
	"encoding/binary"

	"github.com/cqrsflow/cqrsflow/event"
)

// Keys begin with a letter. <stream> is an event.StreamKey. In an event's key, a zero byte ends the stream, because a
// StreamKey cannot contain that byte.
//
//	c                      the checkpoint
//	h <stream>             the head: the stream's metadata, and its state if that is small
//	s <stream>             the snapshot: the encoded state
//	e <stream> 0 <version> an event after the snapshot
//	d <offset> <stream>    marks a stream that has changed since the snapshot round that began at an event's offset
//	w <epoch> <hash>       an accepted command, by stream, principal and ID
//	x <hash> <stream>      an entry of the unique index: the stream may have the value
//	i <stream>             marks a stream that a loader has written, and whose values are not in that index yet
//	m, b, l, u             notes
const (
	kCheckpoint = 'c'
	kHead       = 'h'
	kSnapshot   = 's'
	kEvent      = 'e'
	kChanged    = 'd'
	kAccepted   = 'w'
	kClaim      = 'x'
	kUnindexed  = 'i'
)

// Note names a value that the processor keeps beside the streams. The store does not interpret it.
type Note byte

const (
	// LastRound is the marker of the last complete snapshot round.
	LastRound Note = 'm'
	// Unverified marks a store that was built from snapshots, until they have proved complete.
	Unverified Note = 'b'
	// DataLoss is a loss of the log that was found while this store was in use.
	DataLoss Note = 'l'
	// InDoubt is the last event before a transaction that could not be written.
	InDoubt Note = 'u'
)

// Cursor is a position among the changed streams, or in the deduplication window.
type Cursor []byte

func appendKey[ID ~string | ~[]byte](b []byte, kind byte, id ID) []byte {
	return append(append(b, kind), id...)
}

func appendEventKey[ID ~string | ~[]byte](b []byte, id ID, v event.Version) []byte {
	return binary.BigEndian.AppendUint64(append(appendKey(b, kEvent, id), 0), uint64(v))
}

// numberedPrefixLen is the length of a key up to its round or epoch.
const numberedPrefixLen = 1 + 8

func appendMark[ID ~string | ~[]byte](b []byte, round int64, id ID) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, kChanged), uint64(round)), id...)
}

func appendEpoch(b []byte, epoch int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, kAccepted), uint64(epoch))
}

func appendAcceptedKey(b []byte, epoch int64, key CommandKey) []byte {
	return append(appendEpoch(b, epoch), key[:]...)
}

func epochIn(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:])) }
