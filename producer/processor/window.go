package processor

import (
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/producer/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// The deduplication window remembers accepted commands, so that a repeated command gets its first outcome again. By
// default, it covers the commands of the last 24 hours, up to 1,000,000 per partition. As long as a signature is valid,
// its command is remembered, however many commands follow, so an attacker cannot repeat the command with a copy of its
// record. For the same reason, the window also contains the signatures of commands that were not accepted.

// commandKeyOf returns the key of a command in the window. The stream of a transaction is its subject.
func commandKeyOf(stream event.StreamKey, principal, id string) store.CommandKey {
	var buf [event.MaxStreamKey + event.MaxCommandID + 128]byte
	b := append(buf[:0], stream...)
	b = append(append(b, 0), id...)
	b = append(append(b, 0), principal...)
	sum := sha256.Sum256(b)
	return store.CommandKey(sum[:16])
}

// signatureKey returns the key for the signature of a command that was not accepted. It differs from all command keys,
// because their hashed texts contain zero bytes.
func signatureKey(auth string) store.CommandKey {
	var buf [principal.MaxHeader]byte
	sum := sha256.Sum256(append(buf[:0], auth...))
	return store.CommandKey(sum[:16])
}

// acceptedEntry is an entry to be written to the store.
type acceptedEntry struct {
	key store.CommandKey
	store.Accepted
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
	return store.Digest(sum[:16])
}
