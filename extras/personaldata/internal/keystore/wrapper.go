package keystore

import (
	"crypto/aes"
	"crypto/cipher"
	"fmt"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Wrapper encrypts data keys with the configured wrapping keys. It is immutable and safe for concurrent use.
type Wrapper struct {
	// ids are the IDs of the wrapping keys, the current one first.
	ids          []string
	ciphers      map[string]cipher.AEAD
	fingerprints map[string][]byte
}

// NewWrapper returns a Wrapper for keys, which must not be empty.
func NewWrapper(keys secret.Keys) (*Wrapper, error) {
	w := &Wrapper{ids: keys.IDs(), ciphers: map[string]cipher.AEAD{}, fingerprints: map[string][]byte{}}
	for _, id := range w.ids {
		key, _ := keys.Get(id)
		block, err := aes.NewCipher(secret.DeriveKey(key, "personal data: wrapping"))
		if err != nil {
			return nil, fmt.Errorf("wrapping key %s: %w", id, err)
		}

		// With random nonces, one wrapping key may wrap 2³² data keys (NIST SP 800-38D, section 8.3).
		if w.ciphers[id], err = cipher.NewGCMWithRandomNonce(block); err != nil {
			return nil, fmt.Errorf("wrapping key %s: %w", id, err)
		}

		w.fingerprints[id] = secret.DeriveKey(key, "personal data: fingerprint")
	}

	return w, nil
}

// Current returns the ID of the wrapping key that Wrap uses.
func (w *Wrapper) Current() string { return w.ids[0] }

// Fingerprint returns the fingerprint of a wrapping key, or nil if that key is not configured.
func (w *Wrapper) Fingerprint(id string) []byte { return w.fingerprints[id] }

// Wrap encrypts a data key with the current wrapping key. The result is valid only for the data key's ID.
func (w *Wrapper) Wrap(id encryption.KeyID, key []byte) []byte {
	return w.ciphers[w.Current()].Seal(nil, nil, key, id[:])
}

// Unwrap reverses Wrap. wrappingKey is the ID of the wrapping key that was current then.
func (w *Wrapper) Unwrap(id encryption.KeyID, wrappingKey string, wrapped []byte) ([]byte, error) {
	aead, configured := w.ciphers[wrappingKey]
	if !configured {
		return nil, fmt.Errorf("it needs the wrapping key %q, which is not in the setting %s", wrappingKey, KeysSetting)
	}

	key, err := aead.Open(nil, nil, wrapped, id[:])
	if err != nil || len(key) != encryption.KeySize {
		return nil, fmt.Errorf("the wrapping key %q in the setting %s does not open it; either that key is wrong, or "+
			"the row has been altered", wrappingKey, KeysSetting)
	}

	return key, nil
}
