package token

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

const (
	refreshBytes  = 32
	refreshPrefix = "cqrt_" // lets scanners find leaked tokens, and distinguishes them from JWTs
	// sealInfo is the HKDF label of the key that Seal uses.
	sealInfo     = "cqrsflow refresh successor v1"
	sealKeyBytes = 32 // AES-256
)

// Refresh is a refresh token: 256 random bits. It is masked wherever it is printed.
type Refresh struct {
	secret.Value[[refreshBytes]byte]
}

// RefreshHash is the stored hash of a refresh token, from which the token cannot be recovered. It is neither keyed nor
// slow, because a token has too many random bits to be guessed.
type RefreshHash [sha256.Size]byte

// String returns the hash in base64url, which is usable as an ID.
func (h RefreshHash) String() string { return base64.RawURLEncoding.EncodeToString(h[:]) }

// NewRefresh returns a new random token.
func NewRefresh() Refresh {
	var b [refreshBytes]byte
	_, _ = rand.Read(b[:]) // never fails
	return Refresh{secret.Of(b)}
}

// ParseRefresh parses a token that a client presents. It accepts only the canonical spelling. Its error wraps
// event.ErrInvalid and does not quote the token.
func ParseRefresh(s secret.Text) (Refresh, error) {
	text, ok := strings.CutPrefix(s.Reveal(), refreshPrefix)
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if !ok || err != nil || len(b) != refreshBytes || strings.ContainsAny(text, "\r\n") {
		return Refresh{}, fmt.Errorf("%w: not a refresh token", event.ErrInvalid)
	}

	return Refresh{secret.Of([refreshBytes]byte(b))}, nil
}

// Text returns the token in the form that is sent to the client.
func (r Refresh) Text() secret.Text {
	b := r.Reveal()
	return secret.Of(refreshPrefix + base64.RawURLEncoding.EncodeToString(b[:]))
}

// Hash returns the hash to store.
func (r Refresh) Hash() RefreshHash {
	b := r.Reveal()
	return sha256.Sum256(b[:])
}

// SessionMAC returns a MAC that proves that the refresh token was issued for a session. With the MAC, the server can
// distinguish a token that was replaced long ago from a forged token, without storing old tokens.
func (r Refresh) SessionMAC(keys secret.Keys, session string) string {
	_, key := keys.Current()
	return base64.RawURLEncoding.EncodeToString(r.mac(key, session))
}

// VerifySessionMAC reports whether mac is the result of SessionMAC for this token and the session, with any of the
// keys.
func (r Refresh) VerifySessionMAC(keys secret.Keys, session, mac string) bool {
	given, err := base64.RawURLEncoding.Strict().DecodeString(mac)
	if err != nil {
		return false
	}

	return slices.ContainsFunc(keys.IDs(), func(id string) bool {
		key, _ := keys.Get(id)
		return hmac.Equal(given, r.mac(key, session))
	})
}

// mac returns the HMAC of the token's hash and the session's ID.
func (r Refresh) mac(key []byte, session string) []byte {
	hash := r.Hash()
	sum := hmac.New(sha256.New, key)
	sum.Write(hash[:])
	sum.Write([]byte(session))
	return sum.Sum(nil)
}

// Seal encrypts successor, the token that replaces r, so that only the holder of r can read it. The result is stored
// with the hashes, so that a client can get the successor again if the response to its refresh request was lost.
//
// The result is a 12-byte nonce, followed by the AES-256-GCM ciphertext. The key is derived from r by HKDF-SHA-256.
func (r Refresh) Seal(successor Refresh) []byte {
	aead := r.aead()
	nonce := make([]byte, aead.NonceSize(), aead.NonceSize()+refreshBytes+aead.Overhead())
	_, _ = rand.Read(nonce) // never fails
	hash := r.Hash()
	plain := successor.Reveal()
	return aead.Seal(nonce, nonce, plain[:], hash[:])
}

// Open returns the successor that Seal encrypted for this token. The error wraps event.ErrInvalid if sealed belongs to
// another token or is damaged.
func (r Refresh) Open(sealed []byte) (Refresh, error) {
	aead := r.aead()
	n := aead.NonceSize()
	if len(sealed) == n+refreshBytes+aead.Overhead() {
		hash := r.Hash()
		if plain, err := aead.Open(nil, sealed[:n], sealed[n:], hash[:]); err == nil {
			return Refresh{secret.Of([refreshBytes]byte(plain))}, nil
		}
	}

	return Refresh{}, fmt.Errorf("%w: the successor was not sealed for this refresh token", event.ErrInvalid)
}

// aead returns the cipher for Seal and Open. Its key is derived from the token.
func (r Refresh) aead() cipher.AEAD {
	b := r.Reveal()
	key, err := hkdf.Key(sha256.New, b[:], nil, sealInfo, sealKeyBytes)
	if err != nil {
		panic(err) // hkdf.Key fails only for an invalid key length
	}

	return secret.AEAD(key)
}
