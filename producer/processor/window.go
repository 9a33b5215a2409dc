package processor

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// The window remembers accepted commands, so that a repeated command gets the first answer again. It covers the
// commands of the last 24 hours, up to 1,000,000 per partition. As long as a signature is valid, its command is
// remembered, however many follow: nobody can repeat it with a copy of the record. For the same reason, the window also has the signatures
// of commands that were not accepted.

// acceptedCommand is an accepted command.
type acceptedCommand struct {
	// Offset is the command's offset. Recorded is when it was decided, in nanoseconds since 1970.
	Offset, Recorded int64
	// Version is the stream's version after the command. Types are those of the events that it appended, up to that
	// version.
	Version event.Version
	Types   []string
	// Digest is that of the type and body. It is not set (see Digested) if only the events of the command are left.
	Digest   digest
	Digested bool
}

// digest distinguishes a repeated command from another one with the same ID.
type digest [16]byte

// digested sets the digest from an outcome, if it has one.
func (k *acceptedCommand) digested(b []byte) {
	if k.Digested = len(b) == len(k.Digest); k.Digested {
		k.Digest = digest(b)
	}
}

func (k *acceptedCommand) refs() []event.Ref {
	refs := make([]event.Ref, len(k.Types))
	for i, t := range k.Types {
		refs[i] = event.Ref{Type: t, Version: k.Version - event.Version(len(k.Types)-1-i)}
	}
	return refs
}

func (k *acceptedCommand) append(b []byte) []byte {
	for _, n := range [...]int64{k.Offset, k.Recorded, int64(k.Version)} {
		b = binary.AppendVarint(b, n)
	}
	if k.Digested {
		b = append(append(b, byte(len(k.Digest))), k.Digest[:]...)
	} else {
		b = append(b, 0)
	}
	for _, t := range k.Types {
		b = append(binary.AppendUvarint(b, uint64(len(t))), t...)
	}
	return b
}

func parseKnown(b []byte) (acceptedCommand, error) {
	var k acceptedCommand
	bad := fmt.Errorf("%w: a local window entry", event.ErrUndecodable)
	for _, n := range [...]*int64{&k.Offset, &k.Recorded, (*int64)(&k.Version)} {
		v, size := binary.Varint(b)
		if size <= 0 {
			return k, bad
		}
		*n, b = v, b[size:]
	}
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return k, bad
	}
	k.digested(b[1 : 1+int(b[0])])
	b = b[1+int(b[0]):]
	for len(b) > 0 {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(len(b)-size) {
			return k, bad
		}
		k.Types = append(k.Types, string(b[size:size+int(n)]))
		b = b[size+int(n):]
	}
	return k, nil
}

// commandKey identifies an accepted command. It is 128 bits of SHA-256, so collisions are not feasible, even deliberate
// ones.
type commandKey [16]byte

func knownKeyOf(stream event.StreamID, principal, id string) commandKey {
	var buf [event.MaxStreamID + event.MaxCommandID + 128]byte
	b := append(buf[:0], stream...)
	b = append(append(b, 0), id...)
	b = append(append(b, 0), principal...)
	sum := sha256.Sum256(b)
	return commandKey(sum[:16])
}

// signatureKey returns the key of a refused command's signature. It differs from all keys of commands, whose texts contain zero
// bytes.
func signatureKey(auth string) commandKey {
	var buf [principal.MaxHeader]byte
	sum := sha256.Sum256(append(buf[:0], auth...))
	return commandKey(sum[:16])
}

// acceptedEntry is an entry to be written to the store.
type acceptedEntry struct {
	key commandKey
	acceptedCommand
}

// digestOf returns the digest of a command's type and body. If the body is a message, it is what the message says that
// counts, not how it was written: as JSON or protobuf, with or without defaults, in whatever order. Other bodies are
// compared byte by byte.
func (s *scratch) digestOf(typ string, body any, data []byte) digest {
	b := append(append(s.meaning[:0], typ...), 0)
	said := false
	if m, ok := body.(proto.Message); ok {
		var err error
		b, err = schemas.AppendMarshal(b, m)
		said = err == nil
	}
	if !said {
		b = append(b, data...)
	}
	s.meaning = b
	sum := sha256.Sum256(b)
	return digest(sum[:16])
}

// The window consists of epochs. An epoch ends when it has a quarter of WindowCount commands (but not before a quarter
// of the time for which signatures are valid) or is a quarter of WindowAge old, and the oldest epoch is deleted as a whole. Of any seven epochs that have ended, at least four ended
// for the same reason, so with these and the current one, nothing is deleted too early.
const (
	epochs = 8
	parts  = 4
)

func appendKnownKey(b []byte, epoch int64, key commandKey) []byte {
	return append(appendEpoch(b, epoch), key[:]...)
}

func appendEpoch(b []byte, epoch int64) []byte {
	return binary.BigEndian.AppendUint64(append(b, kKnown), uint64(epoch))
}

// known looks up a command in the epochs of the window, the latest first.
func (s *store) known(epoch int64, key commandKey) (k acceptedCommand, ok bool, err error) {
	for e := epoch; e >= 0 && e > epoch-epochs; e-- {
		s.buf = appendKnownKey(s.buf[:0], e, key)
		ok, err = s.get(s.buf, func(b []byte) error {
			k, err = parseKnown(b)
			return err
		})
		if ok || err != nil {
			break
		}
	}
	return k, ok, err
}

// epochOf returns the epoch for the next command of the window, which was decided at recorded, and counts the command.
// If the current epoch is full, it begins a new one; expire deletes those that are too old then.
func (c *checkpoint) epochOf(l *limits, recorded int64) int64 {
	if c.EpochCount == 0 {
		c.EpochBegan = recorded
	}
	age := recorded - c.EpochBegan
	if c.EpochCount >= max(1, l.windowCount/parts) && age >= int64(l.windowLeast)/parts || age >= int64(l.windowAge)/parts {
		c.Epoch++
		c.EpochCount, c.EpochBegan = 0, recorded
	}
	c.EpochCount++
	return c.Epoch
}

// expire deletes the epochs that have left the window.
func expire(w pebble.Writer, epoch int64) error {
	if epoch < epochs {
		return nil
	}
	return w.DeleteRange(appendEpoch(nil, 0), appendEpoch(nil, epoch-epochs+1), pebble.NoSync)
}
