package token

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// inMemory responds to the requests of a client without a network.
type inMemory struct{ http.Handler }

func (m inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	response := httptest.NewRecorder()
	m.ServeHTTP(response, r)
	return response.Result(), nil
}

func overPlainHTTP(t *testing.T, keys secret.Keys, identity http.HandlerFunc) *Remote {
	t.Helper()
	remote, err := NewRemote(RemoteConfig{
		URL:       "http://identity.invalid/jwks.json",
		ProofKeys: keys,
		Client:    &http.Client{Transport: inMemory{identity}},
	})
	require.NoError(t, err)
	return remote
}

// proving serves a document with the proof for another one, which may be the same.
func proving(keys secret.Keys, proven, served []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		Prove(w.Header(), r, keys, proven)
		_, _ = w.Write(served)
	}
}

func TestKeysOverPlainHTTPNeedAProof(t *testing.T) {
	shared := secret.GenerateText("old")
	keys, err := secret.ParseKeys(shared)
	require.NoError(t, err)
	rotated, err := secret.ParseKeys(secret.GenerateText("new") + "," + shared)
	require.NoError(t, err)

	doc := jwksOf(t, "k")
	replay := func(w http.ResponseWriter, _ *http.Request) {
		proving(keys, doc, doc)(w, httptest.NewRequest(http.MethodGet, "/?challenge=earlier", nil))
	}
	for name, c := range map[string]struct {
		identity http.HandlerFunc
		want     error
	}{
		"the same keys":       {proving(keys, doc, doc), nil},
		"a rotation":          {proving(rotated, doc, doc), nil},
		"no proof":            {serve(doc), errUnproven},
		"other keys":          {proving(secret.Generate("old"), doc, doc), errUnproven},
		"another document":    {proving(keys, doc, jwksOf(t, "k")), errUnproven},
		"an earlier response": {replay, errUnproven},
	} {
		_, err := overPlainHTTP(t, keys, c.identity).Key(t.Context(), "k")

		require.ErrorIs(t, err, c.want, name)
	}
}

func TestOnlyAMissingProofDelaysReadiness(t *testing.T) {
	keys, doc := secret.Generate("a"), jwksOf(t, "k")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		update := time.Now().Add(time.Minute)
		updated := overPlainHTTP(t, keys, func(w http.ResponseWriter, r *http.Request) {
			if time.Now().After(update) {
				Prove(w.Header(), r, keys, doc)
			}

			_, _ = w.Write(doc)
		})
		unavailable := overPlainHTTP(t, keys, down)
		isReady := func(r *Remote) bool {
			synctest.Wait()
			ready, _ := r.Ready()
			return ready
		}
		go func() { _ = updated.AwaitProof(ctx) }()
		go func() { _ = unavailable.AwaitProof(ctx) }()

		require.True(t, isReady(unavailable))
		require.False(t, isReady(updated))

		<-time.After(time.Minute + 2*minFetchInterval) // on the clock of the test
		require.True(t, isReady(updated))
	})
}
