package secret

import (
	"crypto/rand"
	"encoding/base64"
	"strings"
)

// Seal encrypts plain with the current key (AES-GCM) and returns text for a cookie or a URL: the key's ID, a dot, and
// base64. A client can store the result for the server, but can neither read nor change it.
func (k Keys) Seal(plain []byte) string {
	id, key := k.Current()
	aead := AEAD(key)
	nonce := make([]byte, aead.NonceSize(), aead.NonceSize()+len(plain)+aead.Overhead())
	_, _ = rand.Read(nonce) // it never fails
	ciphertext := aead.Seal(nonce, nonce, plain, []byte(id))
	return id + "." + base64.RawURLEncoding.EncodeToString(ciphertext)
}

// Open decrypts a result of Seal with any of the keys. It reports false if sealed is invalid or its key is unknown.
func (k Keys) Open(sealed string) (plain []byte, ok bool) {
	id, text, _ := strings.Cut(sealed, ".")
	key, known := k.Get(id)
	data, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !known || err != nil {
		return nil, false
	}

	aead := AEAD(key)
	if len(data) < aead.NonceSize() {
		return nil, false
	}

	nonce := data[:aead.NonceSize()]
	ciphertext := data[aead.NonceSize():]
	plain, err = aead.Open(nil, nonce, ciphertext, []byte(id))
	return plain, err == nil
}
