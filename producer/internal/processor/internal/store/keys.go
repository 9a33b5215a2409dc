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
//	p <hash>               a command with a permanent ID that has appended events
//	q <number>             a PermanentPage that the snapshots topic may lack, by the number after its last command
//	x <hash> <stream>      an entry of the unique index: the stream may have the value
//	i <stream>             marks a stream that a loader has written, and whose values are not in that index yet; the
//	                       value is the stream's version before that, as a varint
//	g <stream>             marks a stream for which a loader has written so many events that it needs a snapshot
//	f <stream>             marks a stream for which a loader has written a Forgotten event (see personal.go)
//	m, b, l, t, a          the notes (see Note)
const (
	kindCheckpoint = 'c'
	kindHead       = 'h'
	kindSnapshot   = 's'
	kindEvent      = 'e'
	kindChanged    = 'd'
	kindAccepted   = 'w'
	kindPermanent  = 'p'
	kindUnwritten  = 'q'
	kindClaim      = 'x'
	kindUnindexed  = 'i'
	kindForgotten  = 'f'
	kindLong       = 'g'
)

// Note names a value that the processor keeps beside the streams. The store does not interpret it.
type Note byte

const (
	// LastRound holds the marker of the last complete snapshot round. A marker is the record that ends a round in the
	// snapshots topic.
	LastRound Note = 'm'
	// Unverified marks a store that was built from snapshots. It is deleted once the snapshots are verified to be
	// complete.
	Unverified Note = 'b'
	// DataLoss describes a loss of data in the log that was found while this store was in use.
	DataLoss Note = 'l'
	// StaleSince is the time since which a follower has not been able to apply erasures.
	StaleSince Note = 't'
	// Executable identifies the program that has last accepted or computed the states.
	Executable Note = 'a'
)

// Cursor is a position among the changed streams, or in the deduplication window.
type Cursor []byte

// appendKey appends a key that consists of a letter and a stream.
func appendKey[ID ~string | ~[]byte](b []byte, kind byte, id ID) []byte {
	return append(append(b, kind), id...)
}

// appendEventKey appends the key of a stream's event.
func appendEventKey[ID ~string | ~[]byte](b []byte, id ID, v event.Version) []byte {
	return binary.BigEndian.AppendUint64(append(appendKey(b, kindEvent, id), 0), uint64(v))
}

// versionLen is the length of the version at the end of an event's key.
const versionLen = 8

// numberedPrefixLen is the length of a key's letter plus the offset or epoch that follows the letter.
const numberedPrefixLen = 1 + 8

// appendMark appends the key that marks a stream as changed. round is the offset at which the snapshot round began.
func appendMark[ID ~string | ~[]byte](b []byte, round int64, id ID) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, kindChanged), uint64(round)), id...)
}

// appendEpoch appends the prefix that the keys of all accepted commands of an epoch share.
func appendEpoch(b []byte, epoch int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, kindAccepted), uint64(epoch))
}

// appendAcceptedKey appends the key of an accepted command.
func appendAcceptedKey(b []byte, epoch int64, key CommandKey) []byte {
	return append(appendEpoch(b, epoch), key[:]...)
}

// epochIn returns the epoch in the key of an accepted command.
func epochIn(key []byte) int64 { return int64(binary.BigEndian.Uint64(key[1:])) }
