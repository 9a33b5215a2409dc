//go:build full

package erasure_test

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// This file implements docs/format/personal-data.md and the key file of docs/format/backup.md a second time, as an
// attacker with the wrapping key would. It must not use the program's code for encryption.

const nonceSize = 12

// tryKeys tries each key on each ciphertext of the erased guests, whichever key the ciphertext names.
func (s *scenario) tryKeys(t *testing.T, keys []cipher.AEAD) {
	events := s.events(t)
	for _, erased := range s.erasures {
		ciphertexts := ciphertextsOf(t, events, erased.guest)
		require.NotEmpty(t, ciphertexts)

		plaintexts := decryptAll(ciphertexts, keys)
		t.Logf("%d keys open %d of the %d ciphertexts of %s", len(keys), len(plaintexts), len(ciphertexts), erased.id)
		isLater := func(plaintext []byte) bool { return bytes.Contains(plaintext, []byte(returning.name)) }
		assert.Zero(t, len(slices.DeleteFunc(plaintexts, isLater)), "opened ciphertexts of the erased %s", erased.id)
	}

	// The same procedure opens all ciphertexts of the others.
	for _, g := range []guest{companion, namesake} {
		ciphertexts := ciphertextsOf(t, events, g)
		plaintexts := decryptAll(ciphertexts, keys)
		require.NotEmpty(t, plaintexts)
		assert.Equal(t, len(ciphertexts), len(plaintexts), "opened ciphertexts of %s in %s", g.id, g.tenant)
		assert.Contains(t, string(plaintexts[0]), g.name)
	}
}

// ciphertext contains the personal fields of one subject in one event.
type ciphertext struct {
	data, associatedData []byte
	transaction          transactionState
}

// ciphertextsOf returns the ciphertexts of a subject.
func ciphertextsOf(t *testing.T, events []record, g guest) (ciphertexts []ciphertext) {
	for _, event := range events {
		rest, isEncrypted := bytes.CutPrefix(event.Value, []byte{0xfa, 0xff, 0xff, 0xff, 0x0f})
		if !isEncrypted || event.tenant() != g.tenant {
			continue
		}

		encoded, length := protowire.ConsumeBytes(rest)
		require.Positive(t, length)
		var fields cqrsflowv1.EncryptedFields
		require.NoError(t, proto.Unmarshal(encoded, &fields))

		subjectCount := binary.BigEndian.AppendUint32(nil, uint32(len(fields.Subjects)))
		digest := sha256.Sum256(slices.Concat(subjectCount, rest[length:]))
		for _, subject := range fields.Subjects {
			if subject.Id == g.id {
				ciphertexts = append(ciphertexts, ciphertext{
					data:           subject.Ciphertext,
					associatedData: slices.Concat(digest[:], []byte(subject.Id)),
					transaction:    event.transaction,
				})
			}
		}
	}

	return ciphertexts
}

// decryptAll returns the plaintexts of the ciphertexts that any of the keys opens.
func decryptAll(ciphertexts []ciphertext, keys []cipher.AEAD) (plaintexts [][]byte) {
	nonce := make([]byte, nonceSize)
	for _, c := range ciphertexts {
		buffer := make([]byte, 0, len(c.data))
		for _, key := range keys {
			if plaintext, err := key.Open(buffer, nonce, c.data, c.associatedData); err == nil {
				plaintexts = append(plaintexts, plaintext)
				break
			}
		}
	}

	return plaintexts
}

// keysInTable returns all data keys that PostgreSQL has.
func (s *system) keysInTable(t *testing.T) []cipher.AEAD { return s.keysInTableWhere(t, "true") }

// keysInTableWhere returns the data keys in PostgreSQL that satisfy an SQL condition.
func (s *system) keysInTableWhere(t *testing.T, condition string) (keys []cipher.AEAD) {
	sql := `SELECT uuid_send(id), wrapped FROM ` + s.Prefix + `_personal_data.keys
		WHERE wrapped IS NOT NULL AND ` + condition
	rows, _ := s.connect(t).Query(t.Context(), sql)
	var id, wrapped []byte
	_, err := pgx.ForEachRow(rows, []any{&id, &wrapped}, func() error {
		keys = append(keys, s.unwrap(t, id, wrapped))
		return nil
	})
	require.NoError(t, err)
	return keys
}

// keysInFile returns all data keys that the key file has.
func (s *system) keysInFile(t *testing.T) (keys []cipher.AEAD) {
	for line := range bytes.Lines(decompress(t, readFile(t, s.keyFile))) {
		var key struct {
			ID      string
			Wrapped []byte
		}
		require.NoError(t, json.Unmarshal(line, &key))
		if key.Wrapped == nil {
			continue
		}

		id, err := hex.DecodeString(key.ID)
		require.NoError(t, err)
		keys = append(keys, s.unwrap(t, id, key.Wrapped))
	}

	return keys
}

func (s *system) unwrap(t *testing.T, id, wrapped []byte) cipher.AEAD {
	derived, err := hkdf.Key(sha256.New, s.wrappingKey, nil, "cqrsflow personal data: wrapping", 32)
	require.NoError(t, err)
	key, err := newGCM(t, derived).Open(nil, wrapped[:nonceSize], wrapped[nonceSize:], id)
	require.NoError(t, err, "unwrap the key %x", id)
	return newGCM(t, key)
}

func newGCM(t *testing.T, key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	require.NoError(t, err)
	gcm, err := cipher.NewGCM(block)
	require.NoError(t, err)
	return gcm
}
