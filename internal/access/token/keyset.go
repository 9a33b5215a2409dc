package token

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/lestrrat-go/jwx/v4/jwa"
	"github.com/lestrrat-go/jwx/v4/jwk"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// KeySet contains the one key that signs and all keys that verify, by ID. It is immutable and safe for concurrent use.
type KeySet struct {
	// signer is the ID of the key that signs. The private field contains that key.
	signer  string
	private secret.Value[ed25519.PrivateKey]
	public  map[string]ed25519.PublicKey
}

// equal reports whether two sets have the same signing key ID and the same public keys.
func (s *KeySet) equal(other *KeySet) bool {
	sameKey := func(a, b ed25519.PublicKey) bool { return a.Equal(b) }
	return s.signer == other.signer && maps.EqualFunc(s.public, other.public, sameKey)
}

// IDs returns the IDs of all keys, sorted.
func (s *KeySet) IDs() []string {
	return slices.Sorted(maps.Keys(s.public))
}

// JWKS returns the public keys as a JSON Web Key Set (RFC 7517), for verifiers to fetch.
func (s *KeySet) JWKS() ([]byte, error) {
	set := jwk.NewSet()
	for _, id := range s.IDs() {
		key, err := jwk.Import[jwk.Key](s.public[id])
		if err != nil {
			return nil, fmt.Errorf("key %s as a JWK: %w", id, err)
		}

		for name, value := range map[string]any{
			jwk.KeyIDKey:     id,
			jwk.AlgorithmKey: jwa.EdDSA(),
			jwk.KeyUsageKey:  jwk.ForSignature,
		} {
			if err := key.Set(name, value); err != nil {
				return nil, fmt.Errorf("key %s as a JWK: %s: %w", id, name, err)
			}
		}

		if err := set.AddKey(key); err != nil {
			return nil, fmt.Errorf("key %s as a JWK: %w", id, err)
		}
	}

	return json.Marshal(set)
}

// parseJWKS returns the signature keys of a JWKS document, by ID. It ignores keys that have no ID, another use or an
// unknown type. It rejects a document that contains a private key. Its error wraps event.ErrMalformed.
func parseJWKS(doc []byte) (map[string]crypto.PublicKey, error) {
	set, err := jwk.Parse(doc, jwk.WithIgnoreParseError(true)) // skips only individual keys that cannot be parsed
	if err != nil {
		return nil, fmt.Errorf("%w: the JWKS document: %w", event.ErrMalformed, err)
	}

	keys := map[string]crypto.PublicKey{}
	for _, key := range set.All() {
		id, _ := key.KeyID()
		use, hasUse := key.KeyUsage()
		hasOtherUse := hasUse && use != jwk.ForSignature.String()
		if id == "" || hasOtherUse {
			continue
		}

		if private, err := jwk.IsPrivateKey(key); err == nil && private {
			return nil, fmt.Errorf("%w: the JWKS document contains the private key %s", event.ErrMalformed, id)
		}

		public, err := jwk.Export[any](key)
		if err != nil || len(algorithms(public)) == 0 {
			continue
		}

		if alg, ok := key.Algorithm(); ok && !slices.Contains(algorithms(public), alg.String()) {
			continue
		}

		keys[id] = public
	}

	return keys, nil
}

// minRSA is the minimum length of an RSA key, in bits (RFC 7518, 3.3).
const minRSA = 2048

// algorithms returns the values of the alg header that are valid for a key. This prevents a token from choosing how its
// key is used (RFC 8725, 3.1).
func algorithms(key crypto.PublicKey) []string {
	switch k := key.(type) {
	case ed25519.PublicKey:
		return []string{"EdDSA", "Ed25519"} // RFC 9864 replaces the first name with the second.
	case *ecdsa.PublicKey:
		if k.Curve == elliptic.P256() {
			return []string{"ES256"}
		}
	case *rsa.PublicKey:
		if k.N.BitLen() >= minRSA {
			return []string{"RS256", "PS256"}
		}
	}

	return nil
}
