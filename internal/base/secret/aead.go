package secret

import (
	"crypto/aes"
	"crypto/cipher"
)

// AEAD returns AES-GCM with a key of 16, 24 or 32 bytes. It panics for any other length, because keys are generated or
// derived here and never entered by users. The result is safe for concurrent use.
func AEAD(key []byte) cipher.AEAD {
	block, err := aes.NewCipher(key)
	if err != nil {
		panic(err)
	}

	aead, err := cipher.NewGCM(block)
	if err != nil {
		panic(err)
	}

	return aead
}
