package token

import (
	"crypto"
	"crypto/sha256"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
)

// maxVerifiedTokens limits the size of a verifiedTokens. An entry takes about 600 bytes.
const maxVerifiedTokens = 10_000

// verifiedTokens remembers the tokens that a Verifier has accepted, because a client sends the same token with every
// request, and checking its signature costs more than a simple query. It is safe for concurrent use.
//
// A verification has only three inputs that can change: the token, the time and the key. An entry is found by the hash
// of the whole token, and records the other two, which the Verifier compares at each request. Rejected tokens are never
// stored, so only an issuer can add entries.
type verifiedTokens = lru.Cache[tokenHash, *verifiedToken]

func newVerifiedTokens() *verifiedTokens {
	cache, _ := lru.New[tokenHash, *verifiedToken](maxVerifiedTokens) // fails only if the size is not positive
	return cache
}

// tokenHash identifies a token. Unlike the token, it is of no use to someone who reads the memory of the process.
type tokenHash [sha256.Size]byte

// verifiedToken is the result of a successful verification. It is immutable.
type verifiedToken struct {
	claims Claims
	// keyID is from the token's header, and key is the key that had this ID.
	keyID string
	key   crypto.PublicKey
	// verifiedAt has no monotonic clock reading, because the times in a token refer to the wall clock.
	verifiedAt time.Time
}

// isValidAt reports whether the times in the token are known to be valid. They are not if the clock has been set back,
// or during the leeway after the expiry.
func (t *verifiedToken) isValidAt(now time.Time) bool {
	return !now.Before(t.verifiedAt) && now.Before(t.claims.Expires)
}

// isSignedBy reports whether key is the key with which the token was verified.
func (t *verifiedToken) isSignedBy(key crypto.PublicKey) bool {
	comparer, ok := key.(interface{ Equal(crypto.PublicKey) bool })
	return ok && comparer.Equal(t.key)
}
