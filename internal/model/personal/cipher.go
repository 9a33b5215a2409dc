package personal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// EncryptedPrefix begins the body of an event whose personal fields are encrypted. It is the tag of the reserved field
// 536870911, which is the largest field number of protobuf. The field contains a cqrsflow.v1.EncryptedFields.
const EncryptedPrefix = "\xfa\xff\xff\xff\x0f"

// IsEncrypted reports whether the body of an event has encrypted fields.
func IsEncrypted(body []byte) bool {
	return len(body) >= len(EncryptedPrefix) && string(body[:len(EncryptedPrefix)]) == EncryptedPrefix
}

// WithoutEncrypted returns the part of an event's body that is not encrypted, which is the event without its personal
// fields. The result shares the memory of body. A body that is not encrypted, or is damaged, is returned unchanged.
func WithoutEncrypted(body []byte) []byte {
	if !IsEncrypted(body) {
		return body
	}

	fields := body[len(EncryptedPrefix):]
	_, size := protowire.ConsumeBytes(fields)
	if size < 0 {
		return body
	}

	return fields[size:]
}

// Key is a new data key. It encrypts the fields of one subject in one event, and is never used again.
type Key struct {
	ID     [16]byte
	Secret secret.Bytes
	// Subject is the ID of the data subject.
	Subject string
	// Address, Version and RecordedTime are those of the event.
	Address      event.Address
	Version      event.Version
	RecordedTime time.Time
	// ErasedAt is set if the key's data is erased from the start (see Erasures). The secret is then not stored.
	ErasedAt time.Time
}

// Cipher encrypts and decrypts the personal fields of events. It is safe for concurrent use.
type Cipher interface {
	// Encrypt returns the body of an event with its personal fields encrypted, and the new keys. The body in e must be
	// protobuf, and marks must describe its type. If no personal field is set, Encrypt returns e.Data and no keys. It
	// does no I/O. The error wraps event.ErrInvalid if the ID of a subject is invalid. If the ID is empty, the stream
	// is the subject.
	Encrypt(e *event.Envelope, marks *Marks) (body []byte, keys []Key, err error)
	// StoreKeys stores new keys durably. It must succeed before their events are committed. It can be repeated.
	StoreKeys(ctx context.Context, keys []Key) error
	// Decrypt replaces the Data of encrypted events by new slices with the clear bodies. It returns the events in which
	// fields stay empty, because their key is erased or lost. If a body has been altered, the event stays encrypted, so
	// that decoding it fails.
	//
	// If a key cannot be read, is missing or cannot be unwrapped, the error wraps event.ErrUnavailable. The events that
	// need such a key stay encrypted, and the caller must try them again later. The other events are decrypted.
	Decrypt(ctx context.Context, purpose Purpose, events []*event.Envelope) (erased []*event.Envelope, err error)
	// Secret returns a value that is derived from all data keys of an encrypted body, for the purpose ForEffects. A
	// checksum with this key cannot confirm a guess of the personal fields once one of the data keys is destroyed. The
	// error wraps event.ErrUnavailable if a key cannot be used.
	Secret(ctx context.Context, body []byte) (secret.Bytes, error)
}

// Purpose is the reason for decrypting an event. It determines whether an erased key can still be used.
type Purpose int

const (
	// ForState is the purpose of everything that computes or shows states and events. An erasure takes effect at once.
	ForState Purpose = iota
	// ForEffects is the purpose of reactors, subscribers and outbound topics. An erasure must not change what an
	// earlier event causes, so they can use an erased key until it is destroyed, at most until its event is
	// KeyRetention old.
	ForEffects
	// ForSearch is the purpose of the search for copies of erased values. It uses each key that is not destroyed, and
	// does not wait for a missing key, whose fields stay empty.
	ForSearch
)

// KeyRetention is the age of an event until which its erased keys are kept for ForEffects. The event's command stays in
// Kafka as clear text for the same time.
const KeyRetention = 7 * 24 * time.Hour

// ErrErased is the reason why a reactor, a subscriber or an outbound topic dead-letters an event with erased fields.
var ErrErased = errors.New("personal fields of the event have been erased, so its effects could be wrong: drop the " +
	"dead letter; or, if the handlers work without these fields, set AcceptErased in the Spec and retry it")

// ErrNoCipher means that a program without the feature personaldata has met an encrypted event. That is normal during
// the update that adds the feature, so the error wraps event.ErrUnavailable, and readers wait.
var ErrNoCipher = fmt.Errorf(
	"%w: it has encrypted personal data, which only a program with personaldata.Part() can read", event.ErrUnavailable)

// Decrypt calls DecryptFor with the purpose ForState.
func Decrypt(ctx context.Context, cipher Cipher, events ...*event.Envelope) error {
	_, err := DecryptFor(ctx, cipher, ForState, events...)
	return err
}

// DecryptFor calls cipher.Decrypt for the events that are encrypted, and returns the set of events with erased fields.
// cipher is nil in a program without personal data.
func DecryptFor(
	ctx context.Context, cipher Cipher, purpose Purpose, events ...*event.Envelope,
) (erased map[*event.Envelope]bool, err error) {
	var encrypted []*event.Envelope
	for _, e := range events {
		if IsEncrypted(e.Data) {
			encrypted = append(encrypted, e)
		}
	}

	if len(encrypted) == 0 {
		return nil, nil
	}
	if cipher == nil {
		return nil, fmt.Errorf("event %s of %s: %w", encrypted[0].ID(), encrypted[0].Aggregate, ErrNoCipher)
	}

	incomplete, err := cipher.Decrypt(ctx, purpose, encrypted)
	erased = make(map[*event.Envelope]bool, len(incomplete))
	for _, e := range incomplete {
		erased[e] = true
	}

	return erased, err
}
