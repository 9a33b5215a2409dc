package secret

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// MinKey is the minimum length of a key, and MaxKeyID is the maximum length of a key's ID. Both are in bytes.
const (
	MinKey   = 32
	MaxKeyID = 16
)

// Keys is a list of named keys for one purpose. The first key encrypts or signs, and all keys decrypt or verify, so
// keys can be rotated without downtime. Keys is immutable and safe for concurrent use. The zero value contains no keys.
type Keys struct {
	ids  []string
	keys map[string]Bytes
}

// ParseKeys parses "<id>:<key>, <id>:<key>, …", the current key first. An ID has 1 to 16 characters of [a-z0-9-]. A key
// has at least 32 bytes in base64, in the standard or the URL alphabet, padded or not. The error names the invalid key
// by its ID or number and never shows it.
func ParseKeys(list string) (Keys, error) {
	parsed := Keys{keys: map[string]Bytes{}}
	for i, part := range strings.Split(list, ",") {
		id, text, ok := strings.Cut(strings.TrimSpace(part), ":")
		switch {
		case !ok:
			return Keys{}, fmt.Errorf(
				"key %d has no ID: write <id>:<base64>, …, such as 2026a:… (the current one first)", i+1)
		case !isKeyID(id):
			return Keys{}, fmt.Errorf("the ID of key %d needs 1 to %d characters of a-z 0-9 -", i+1, MaxKeyID)
		}

		key, err := decodeKey(text)
		if err != nil {
			return Keys{}, fmt.Errorf("key %s: %w", id, err)
		}

		if _, duplicate := parsed.keys[id]; duplicate {
			return Keys{}, fmt.Errorf("the key %s is listed twice", id)
		}

		parsed.ids = append(parsed.ids, id)
		parsed.keys[id] = Of(key)
	}

	return parsed, nil
}

// decodeKey decodes a key in standard or URL base64, with or without padding.
func decodeKey(text string) ([]byte, error) {
	plain := strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "="))
	key, err := base64.RawStdEncoding.DecodeString(plain)
	switch {
	case err != nil: // not wrapped, because it quotes the key
		return nil, errors.New("it is not base64; create a key with: openssl rand -base64 32")
	case len(key) < MinKey:
		return nil, fmt.Errorf("it has %d bytes; it needs at least %d (openssl rand -base64 32)", len(key), MinKey)
	}

	return key, nil
}

// isKeyID reports whether id consists of 1 to MaxKeyID of the characters a-z, 0-9 and "-".
func isKeyID(id string) bool {
	return id != "" && len(id) <= MaxKeyID && strings.Trim(id, "abcdefghijklmnopqrstuvwxyz0123456789-") == ""
}

// Generate returns a random key, for tests and for development on one machine.
func Generate(id string) Keys {
	key := make([]byte, MinKey)
	_, _ = rand.Read(key) // it never fails
	return Keys{ids: []string{id}, keys: map[string]Bytes{id: Of(key)}}
}

// Current returns the key that encrypts and signs. It panics if there are no keys.
func (k Keys) Current() (id string, key []byte) { return k.ids[0], k.keys[k.ids[0]].Reveal() }

// Get returns the key with the given ID.
func (k Keys) Get(id string) (key []byte, ok bool) {
	b, ok := k.keys[id]
	return b.Reveal(), ok
}

// IDs returns the IDs of all keys, the current one first.
func (k Keys) IDs() []string { return k.ids }

// Empty reports whether there are no keys.
func (k Keys) Empty() bool { return len(k.ids) == 0 }

// String lists the IDs of the keys.
func (k Keys) String() string { return "keys " + strings.Join(k.ids, ", ") }

// Derive derives keys for another purpose, with the same IDs. The keys for one purpose reveal nothing about the keys
// for another purpose.
func (k Keys) Derive(purpose string) Keys {
	out := Keys{ids: k.ids, keys: make(map[string]Bytes, len(k.keys))}
	for id, key := range k.keys {
		out.keys[id] = Of(DeriveKey(key.Reveal(), purpose))
	}

	return out
}

// DeriveKey derives a key of 32 bytes for a purpose from another key (HKDF with SHA-256).
func DeriveKey(key []byte, purpose string) []byte {
	out, err := hkdf.Key(sha256.New, key, nil, "cqrsflow "+purpose, sha256.Size)
	if err != nil {
		panic(err) // hkdf.Key fails only if a much longer key is requested
	}

	return out
}
