package token

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// Whoever can replace a JWKS document can forge any token, and the processes of a cluster rarely have certificates. So
// over plain HTTP, the role "identity" proves its document with the keys that all roles share. The proof covers a
// random challenge of the request, so that an old response cannot bring back a withdrawn key.
const (
	challengeParameter = "challenge"
	proofHeader        = "Keys-Proof" // The gateway would remove a header that begins with Cqrs-.
)

// errUnproven means that a document came without a valid proof.
var errUnproven = errors.New("the response is not signed with one of principal.keys: give the role identity the same " +
	"keys and this release")

// Prove adds the proof of a JWKS document to a response, if its request has a challenge.
func Prove(response http.Header, request *http.Request, keys secret.Keys, doc []byte) {
	if challenge := request.URL.Query().Get(challengeParameter); challenge != "" {
		response.Set(proofHeader, strings.Join(proofs(keys, challenge, doc), " "))
		response.Set("Cache-Control", "no-store")
	}
}

// proofs returns one proof for each key, because two processes can differ in their keys during a rotation.
func proofs(keys secret.Keys, challenge string, doc []byte) (all []string) {
	digest := sha256.Sum256(doc) // Its fixed length separates it from the challenge.
	for _, id := range keys.IDs() {
		key, _ := keys.Get(id)
		mac := hmac.New(sha256.New, secret.DeriveKey(key, "proof of token keys"))
		mac.Write(digest[:])
		mac.Write([]byte(challenge))
		all = append(all, base64.RawURLEncoding.EncodeToString(mac.Sum(nil)))
	}

	return all
}

// addChallenge adds a challenge to a request, and returns the function that checks the proof of the response.
func addChallenge(request *http.Request, keys secret.Keys) (check func(response http.Header, doc []byte) error) {
	challenge := rand.Text()
	query := request.URL.Query()
	query.Set(challengeParameter, challenge)
	request.URL.RawQuery = query.Encode()

	return func(response http.Header, doc []byte) error {
		given := strings.Fields(response.Get(proofHeader))
		for _, want := range proofs(keys, challenge, doc) {
			if slices.ContainsFunc(given, func(proof string) bool { return hmac.Equal([]byte(proof), []byte(want)) }) {
				return nil
			}
		}

		return errUnproven
	}
}

// AwaitProof fetches the keys until the response has a proof, or until the fetch fails for another reason. It then
// waits for the end of ctx. See Ready.
func (r *Remote) AwaitProof(ctx context.Context) error {
	for r.awaitsProof.Load() {
		if _, err := r.find(ctx, ""); !errors.Is(err, errUnproven) || backoff.Sleep(ctx, minFetchInterval) != nil {
			r.awaitsProof.Store(false)
		}
	}

	<-ctx.Done()
	return nil
}

// Ready reports false while AwaitProof fetches. So a process that could verify no token does not replace one that can,
// as in a rolling update from a release without proofs. An outage of the issuer leaves the process ready.
func (r *Remote) Ready() (bool, string) {
	if r.awaitsProof.Load() {
		return false, "waiting for keys that the role identity has signed with one of principal.keys"
	}

	return true, ""
}
