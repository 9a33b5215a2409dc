// Package encryption encrypts and decrypts the personal fields in the body of an event. It does no I/O.
// docs/format/personal-data.md describes the format.
package encryption

import (
	"crypto/aes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// KeySize is the length of a data key in bytes, for AES-256.
const KeySize = 2 * aes.BlockSize

// KeyID identifies a data key.
type KeyID = [16]byte

// nonce is the nonce of all ciphertexts. A constant is safe, because each key encrypts exactly one message (NIST SP
// 800-38D, section 8).
var nonce = make([]byte, 12)

// ErrAltered means that an encrypted body is not as it was written.
var ErrAltered = errors.New("the encrypted fields have been altered")

// Encrypt implements personal.Cipher.Encrypt.
func Encrypt(e *event.Envelope, marks *personal.Marks) (body []byte, keys []personal.Key, err error) {
	parts := splitter{stream: string(e.Stream), fragments: map[string][]*fragment{}}
	public, err := parts.split(e.Data, marks, nil)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s: %w", event.ErrInvalid, e.Type, err)
	}
	if len(parts.subjects) == 0 {
		return e.Data, nil, nil
	}

	var encrypted cqrsflowv1.EncryptedFields
	digest := digestOf(public, len(parts.subjects))
	for _, subject := range parts.subjects {
		if err := personal.CheckSubject(subject); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", e.Type, err)
		}

		plain, err := proto.Marshal(&cqrsflowv1.Fragments{Fragments: parts.fragments[subject]})
		if err != nil {
			return nil, nil, fmt.Errorf("encode the personal fields of %s: %w", e.Type, err)
		}

		key := newKey(e, subject)
		keys = append(keys, key)
		encrypted.Subjects = append(encrypted.Subjects, &cqrsflowv1.EncryptedFields_Subject{
			Id:         subject,
			KeyId:      key.ID[:],
			Ciphertext: secret.AEAD(key.Secret.Reveal()).Seal(nil, nonce, plain, associatedData(digest, subject)),
		})
	}

	field, err := proto.Marshal(&encrypted)
	if err != nil {
		return nil, nil, fmt.Errorf("encode the encrypted fields of %s: %w", e.Type, err)
	}

	body = make([]byte, 0, len(personal.EncryptedPrefix)+protowire.SizeBytes(len(field))+len(public))
	body = append(body, personal.EncryptedPrefix...)
	body = protowire.AppendBytes(body, field)
	return append(body, public...), keys, nil
}

// newKey returns a random key for a subject's fields in an event. Its ID begins with the current time in milliseconds,
// so that the keys of neighboring events are close to each other in the table's index.
func newKey(e *event.Envelope, subject string) personal.Key {
	const timeBytes = 6
	var id KeyID
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	_, _ = rand.Read(id[timeBytes:]) // it never fails

	key := make([]byte, KeySize)
	_, _ = rand.Read(key)
	return personal.Key{
		ID:           id,
		Secret:       secret.Of(key),
		Subject:      subject,
		Address:      e.Address(),
		Version:      e.Version,
		RecordedTime: e.RecordedTime,
	}
}

// digestOf returns the hash that binds each ciphertext to the rest of its body. It covers the number of subjects,
// because a body from which a subject was removed would otherwise look like an erasure.
func digestOf(public []byte, subjects int) (digest [sha256.Size]byte) {
	hash := sha256.New()
	hash.Write(binary.BigEndian.AppendUint32(nil, uint32(subjects)))
	hash.Write(public)
	hash.Sum(digest[:0])
	return digest
}

// associatedData returns the data that a subject's ciphertext authenticates. It does not contain the stream's address,
// which a restore can change.
func associatedData(digest [sha256.Size]byte, subject string) []byte {
	return append(digest[:], subject...)
}

// Body is the parsed body of an event with encrypted fields.
type Body struct {
	// Subjects contains the ciphertext of each subject.
	Subjects []Ciphertext
	// Public is the event without its personal fields. It is part of the parsed bytes.
	Public []byte
}

// Ciphertext contains the encrypted fields of one subject.
type Ciphertext struct {
	Subject string
	KeyID   KeyID
	Data    []byte
}

// Parse parses an encrypted body. The only error is ErrAltered, which is also the result for a body that is not
// encrypted.
func Parse(data []byte) (Body, error) {
	if !personal.IsEncrypted(data) {
		return Body{}, ErrAltered
	}

	data = data[len(personal.EncryptedPrefix):]
	field, size := protowire.ConsumeBytes(data)
	var encrypted cqrsflowv1.EncryptedFields
	if size < 0 || proto.Unmarshal(field, &encrypted) != nil || len(encrypted.Subjects) == 0 {
		return Body{}, ErrAltered
	}

	body := Body{Public: data[size:]}
	for _, subject := range encrypted.Subjects {
		if len(subject.KeyId) != len(KeyID{}) {
			return Body{}, ErrAltered
		}

		body.Subjects = append(body.Subjects,
			Ciphertext{Subject: subject.Id, KeyID: KeyID(subject.KeyId), Data: subject.Ciphertext})
	}

	return body, nil
}

// Decrypt returns the clear body in a new slice. keys contains data keys of KeySize bytes. The fields of a subject
// whose key is nil or absent stay empty, so the caller must ensure that such a key was destroyed on purpose. The only
// error is ErrAltered.
func (b Body) Decrypt(keys map[KeyID][]byte) ([]byte, error) {
	var fragments []*fragment
	digest := digestOf(b.Public, len(b.Subjects))
	for _, ciphertext := range b.Subjects {
		key := keys[ciphertext.KeyID]
		if key == nil {
			continue
		}

		plain, err := secret.AEAD(key).Open(nil, nonce, ciphertext.Data, associatedData(digest, ciphertext.Subject))
		var decoded cqrsflowv1.Fragments
		if err != nil || proto.Unmarshal(plain, &decoded) != nil {
			return nil, ErrAltered
		}

		fragments = append(fragments, decoded.Fragments...)
	}

	data, err := join(b.Public, fragments)
	if err != nil {
		return nil, ErrAltered
	}

	return data, nil
}
