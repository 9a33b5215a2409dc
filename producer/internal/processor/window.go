package processor

import (
	"cmp"
	"crypto/sha256"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
)

// The deduplication window remembers accepted commands, so that a repeated command gets its first outcome again. By
// default, it covers the commands of the last 24 hours, however many they are. A signed command is remembered at least
// as long as its signature is valid. So an attacker cannot repeat the command with a copy of its record. For the same
// reason, the window also contains the signatures of commands that were not accepted, or were repetitions.

// hashBytes is the number of bytes of a SHA-256 hash that keys and digests keep.
const hashBytes = 16

// commandKeyOf returns the key of a command in the window. For a transaction, pass the stream that the transaction was
// sent to.
func commandKeyOf[ID string | []byte](stream event.StreamKey, principal string, id ID) store.CommandKey {
	const principalBytes = 128 // enough for most principals; a longer one causes an allocation
	var buf [maxsize.StreamKey + wire.MaxCommandID + principalBytes]byte
	b := append(buf[:0], stream...)
	b = append(append(b, 0), id...)
	b = append(append(b, 0), principal...)
	sum := sha256.Sum256(b)
	return store.CommandKey(sum[:hashBytes])
}

// findOriginal returns the accepted command that has the ID of cmd in either spelling, or nil. key is the window's key
// of cmd. An error means that the store has failed.
func (p *partition) findOriginal(
	cmd *wire.Command, stream event.StreamKey, key store.CommandKey,
) (*store.Accepted, error) {
	accepted, err := p.findAccepted(key, cmd.ID)
	if accepted != nil || err != nil {
		return accepted, err
	}

	var buf [wire.MaxCommandID + len(`""`)]byte
	other, ok := wire.AppendOtherSpelling(buf[:0], cmd.ID)
	if !ok {
		return nil, nil
	}

	// For a new command, this costs a hash and a probe of the window's filter, but no read of the store.
	return p.lookup(commandKeyOf(stream, cmd.Principal, other))
}

// signatureKey returns the key for the signature of a command that was refused. It cannot collide with the key of
// a command, because the text that commandKeyOf hashes contains zero bytes, and a signature does not.
func signatureKey(auth string) store.CommandKey {
	var buf [signature.MaxHeader]byte
	sum := sha256.Sum256(append(buf[:0], auth...))
	return store.CommandKey(sum[:hashBytes])
}

// completeEntry sets the parts of an accepted command's entry that only its outcome contains.
func completeEntry(accepted *store.Accepted, outcome *wire.Outcome) {
	accepted.SetDigest(outcome.Digest)
	accepted.Recorded = windowTimeOf(outcome)
}

// signatureEntryOf returns the entry for the signature of an outcome's command.
func signatureEntryOf(outcome *wire.Outcome) store.Accepted {
	entry := store.Accepted{Offset: outcome.CommandOffset, Recorded: windowTimeOf(outcome)}
	entry.Kind = store.RefusedSignature
	if outcome.Kind == event.Accepted {
		entry.Kind = store.AcceptedSignature // see sender.wasRepetition
	}

	return entry
}

// windowTimeOf returns the time from which the age of a command is counted, in nanoseconds since 1970. Signatures
// expire by the time at which the broker receives a record. If the age were counted by the time of the decision, a
// backlog could delay a copy of the record until the original had left the window.
func windowTimeOf(outcome *wire.Outcome) int64 {
	return cmp.Or(outcome.Received, outcome.RecordedTime).UnixNano()
}

// acceptedEntry is an entry of the deduplication window that is not in the store yet.
type acceptedEntry struct {
	key store.CommandKey
	store.Accepted
}

// senderInput returns the part of a body that the sender has provided. It omits the prepared fields, because they may
// have other values when the sender repeats the command.
func senderInput(commandType *aggregates.Command, body any) any {
	if commandType.Prepared == "" {
		return body
	}

	return prepared.Cleared(body.(proto.Message))
}

// setDigest sets the digest of the current command.
func (s *scratch) setDigest(cmd *wire.Command, commandType *aggregates.Command, body any, data []byte) {
	if s.validBody != nil {
		s.digest = s.validBody.digest
		return
	}

	s.digest = s.digestOf(cmd, senderInput(commandType, body), data)
}

// digestOf returns the digest of a command's type, time and body. If the body is a protobuf message, the digest depends
// on its content and not on its encoding: JSON or protobuf, with or without defaults, in any field order. Other bodies
// are compared byte by byte.
func (s *scratch) digestOf(cmd *wire.Command, body any, data []byte) store.Digest {
	b := append(s.digestInput[:0], cmd.Type...)
	if !cmd.Time.IsZero() {
		b = strconv.AppendInt(append(b, '@'), cmd.Time.UnixMicro(), 10)
	}

	b = append(b, 0)
	marshalled := false
	if m, ok := body.(proto.Message); ok {
		var err error
		b, err = codec.AppendMarshal(b, m)
		marshalled = err == nil
	}

	if !marshalled {
		b = append(b, data...)
	}

	s.digestInput = b
	sum := sha256.Sum256(b)
	return store.Digest(sum[:hashBytes])
}
