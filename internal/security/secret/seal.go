package secret

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
)

// Seal encrypts plain with the current key (AES-GCM) and returns text for a cookie or a URL: the key's ID, a dot, and
// base64. Clients can keep such state for the server without being able to read or change it.
func (k Keys) Seal(plain []byte) string {
	id, key := k.Current()
	aead := AEAD(key)
	nonce := make([]byte, aead.NonceSize(), aead.NonceSize()+len(plain)+aead.Overhead())
	_, _ = rand.Read(nonce) // it never fails
	return id + "." + base64.RawURLEncoding.EncodeToString(aead.Seal(nonce, nonce, plain, []byte(id)))
}

// Open decrypts what Seal returned, with any of the keys. It reports false if sealed is invalid or its key is unknown.
func (k Keys) Open(sealed string) (plain []byte, ok bool) {
	id, text, _ := strings.Cut(sealed, ".")
	key, known := k.Get(id)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !known || err != nil {
		return nil, false
	}

	aead := AEAD(key)
	if len(b) < aead.NonceSize() {
		return nil, false
	}

	plain, err = aead.Open(nil, b[:aead.NonceSize()], b[aead.NonceSize():], []byte(id))
	return plain, err == nil
}
