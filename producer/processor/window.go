package processor

import (
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/schema/prepared"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// The deduplication window remembers accepted commands, so that a repeated command gets its first outcome again. By
// default, it covers the commands of the last 24 hours, up to 1,000,000 per partition. A signed command is remembered
// at least as long as its signature is valid, however many commands follow. So an attacker cannot repeat the command
// with a copy of its record. For the same reason, the window also contains the signatures of commands that were not
// accepted.

// hashBytes is the number of bytes of a SHA-256 hash that keys and digests keep.
const hashBytes = 16

// commandKeyOf returns the key of a command in the window. For a transaction, pass the stream that the transaction was
// sent to.
func commandKeyOf(stream event.StreamKey, principal, id string) store.CommandKey {
	const principalBytes = 128 // enough for most principals; a longer one causes an allocation
	var buf [event.MaxStreamKey + event.MaxCommandID + principalBytes]byte
	b := append(buf[:0], stream...)
	b = append(append(b, 0), id...)
	b = append(append(b, 0), principal...)
	sum := sha256.Sum256(b)
	return store.CommandKey(sum[:hashBytes])
}

// signatureKey returns the key for the signature of a command that was not accepted. It cannot collide with the key of
// a command, because the text that commandKeyOf hashes contains zero bytes, and a signature does not.
func signatureKey(auth string) store.CommandKey {
	var buf [principal.MaxHeader]byte
	sum := sha256.Sum256(append(buf[:0], auth...))
	return store.CommandKey(sum[:hashBytes])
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

// digestOf returns the digest of a command's type and body. If the body is a protobuf message, the digest depends on
// its content and not on its encoding: JSON or protobuf, with or without defaults, in any field order. Other bodies are
// compared byte by byte.
func (s *scratch) digestOf(typ string, body any, data []byte) store.Digest {
	b := append(append(s.digestInput[:0], typ...), 0)
	marshalled := false
	if m, ok := body.(proto.Message); ok {
		var err error
		b, err = schemas.AppendMarshal(b, m)
		marshalled = err == nil
	}

	if !marshalled {
		b = append(b, data...)
	}

	s.digestInput = b
	sum := sha256.Sum256(b)
	return store.Digest(sum[:hashBytes])
}
