package token

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
)

// jwksServer gives configurable responses, and counts requests.
type jwksServer struct {
	*httptest.Server
	hits    atomic.Int64
	handler atomic.Pointer[http.HandlerFunc]
}

func newJWKSServer(t *testing.T, h http.HandlerFunc) *jwksServer {
	s := &jwksServer{}
	s.handler.Store(&h)
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.hits.Add(1)
		(*s.handler.Load())(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *jwksServer) setHandler(h http.HandlerFunc) { s.handler.Store(&h) }

func serve(doc []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(doc) }
}

func down(w http.ResponseWriter, _ *http.Request) { http.Error(w, "down", http.StatusBadGateway) }

func jwksOf(t *testing.T, ids ...string) []byte {
	t.Helper()
	dir := t.TempDir()
	for _, id := range ids {
		write(t, dir, id+".pem", newKey(t))
	}

	doc, err := folder(t, dir).Keys().JWKS()
	if err != nil {
		t.Fatal(err)
	}

	return doc
}

// clock is a clock that tests control.
type clock struct{ at atomic.Int64 }

func (c *clock) now() time.Time          { return now.Add(time.Duration(c.at.Load())) }
func (c *clock) forward(d time.Duration) { c.at.Add(int64(d)) }

func remote(t *testing.T, s *jwksServer) (*Remote, *clock) {
	t.Helper()
	c := &clock{}
	client := &http.Client{
		Transport:     &http.Transport{},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	t.Cleanup(client.CloseIdleConnections)
	r, err := NewRemote(RemoteConfig{URL: s.URL + "/jwks", Now: c.now, Client: client})
	if err != nil {
		t.Fatal(err)
	}

	return r, c
}

// checkKey requests a key, and compares the category of the error and the number of fetches so far.
func checkKey(t *testing.T, s *jwksServer, r *Remote, id string, want error, hits int64) {
	t.Helper()
	key, err := r.Key(t.Context(), id)
	if !errors.Is(err, want) || (err == nil) != (key != nil) {
		t.Errorf("%s: %v, want %v", id, err, want)
	}

	if n := s.hits.Load(); n != hits {
		t.Errorf("%s: %d fetches, want %d", id, n, hits)
	}
}

func TestKeysAreFetchedOnceAndKept(t *testing.T) {
	s := newJWKSServer(t, serve(jwksOf(t, "a", "b")))
	r, c := remote(t, s)
	checkKey(t, s, r, "a", nil, 1)
	checkKey(t, s, r, "b", nil, 1)
	c.forward(4 * time.Minute)
	checkKey(t, s, r, "a", nil, 1)
	c.forward(2 * time.Minute) // no longer fresh
	checkKey(t, s, r, "a", nil, 2)
	s.setHandler(serve(jwksOf(t, "b"))) // a is withdrawn
	c.forward(6 * time.Minute)
	checkKey(t, s, r, "a", event.ErrNotFound, 3)
}

func TestFetchesForUnknownKeysAreLimited(t *testing.T) {
	s := newJWKSServer(t, serve(jwksOf(t, "a")))
	r, c := remote(t, s)
	checkKey(t, s, r, "a", nil, 1)
	c.forward(11 * time.Second)
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() {
			if _, err := r.Key(t.Context(), fmt.Sprintf("x%d", i)); !errors.Is(err, event.ErrNotFound) {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	checkKey(t, s, r, "x", event.ErrNotFound, 2)
	c.forward(9 * time.Second)
	checkKey(t, s, r, "x", event.ErrNotFound, 2)
	checkKey(t, s, r, "a", nil, 2)
	s.setHandler(serve(jwksOf(t, "a", "x")))
	c.forward(2 * time.Second)
	checkKey(t, s, r, "x", nil, 3)
}

// While the issuer is unavailable, cached keys stay usable for an hour. After that, the error is ErrUnavailable.
func TestIssuerThatIsDown(t *testing.T) {
	s := newJWKSServer(t, down)
	r, c := remote(t, s)
	checkKey(t, s, r, "a", event.ErrUnavailable, 1)
	checkKey(t, s, r, "a", event.ErrUnavailable, 1) // not fetched again immediately
	s.setHandler(serve(jwksOf(t, "a")))
	c.forward(11 * time.Second)
	checkKey(t, s, r, "a", nil, 2)
	s.setHandler(down)
	c.forward(30 * time.Minute)
	checkKey(t, s, r, "a", nil, 3) // no longer fresh, but still usable
	c.forward(31 * time.Minute)
	checkKey(t, s, r, "a", event.ErrUnavailable, 4) // too old
	checkKey(t, s, r, "x", event.ErrUnavailable, 4)
	v, err := NewVerifier(VerifierConfig{Issuer: issuer, Audience: audience, Keys: r, Now: c.now})
	if err != nil {
		t.Fatal(err)
	}

	if _, err := v.Verify(t.Context(), newFixture(t).issue(t)); !errors.Is(err, event.ErrUnavailable) ||
		errors.Is(err, ErrRejected) {
		t.Error(err)
	}
}

func TestInvalidKeyDocuments(t *testing.T) {
	for name, h := range map[string]http.HandlerFunc{
		"no JSON":  serve([]byte("<html>")),
		"no key":   serve([]byte(`{"keys":[]}`)),
		"too long": serve([]byte(`{"keys":[],"x":"` + strings.Repeat("x", maxDocument) + `"}`)),
		"redirect": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		},
	} {
		s := newJWKSServer(t, serve(jwksOf(t, "a")))
		r, c := remote(t, s)
		checkKey(t, s, r, "a", nil, 1)
		s.setHandler(h)
		c.forward(6 * time.Minute)
		checkKey(t, s, r, "a", nil, 2) // the old keys stay
		c.forward(time.Hour)
		if _, err := r.Key(t.Context(), "a"); !errors.Is(err, event.ErrUnavailable) {
			t.Errorf("%s: got %v, want ErrUnavailable", name, err)
		}
	}
}

// A caller waits for another caller's fetch only until its context ends. A caller whose key is stale but still usable
// does not wait.
func TestWaitingForAFetch(t *testing.T) {
	s := newJWKSServer(t, serve(jwksOf(t, "a")))
	r, c := remote(t, s)
	checkKey(t, s, r, "a", nil, 1)
	begun := make(chan struct{})
	end := make(chan struct{})
	doc := jwksOf(t, "a")
	s.setHandler(func(w http.ResponseWriter, _ *http.Request) { close(begun); <-end; _, _ = w.Write(doc) })
	c.forward(6 * time.Minute)
	var wg sync.WaitGroup
	wg.Go(func() {
		if _, err := r.Key(context.Background(), "a"); err != nil {
			t.Error(err)
		}
	})
	<-begun
	checkKey(t, s, r, "a", nil, 2)
	c.forward(11 * time.Second)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.Key(ctx, "x"); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}

	close(end)
	wg.Wait()
}

// As in the gateway, the issuer's keys are fetched over HTTP, and then its token is verified.
func TestVerifyOverHTTP(t *testing.T) {
	f := newFixture(t)
	doc, err := f.folder.Keys().JWKS()
	if err != nil {
		t.Fatal(err)
	}

	r, _ := remote(t, newJWKSServer(t, serve(doc)))
	v, err := NewVerifier(VerifierConfig{
		Issuer:   issuer,
		Audience: audience,
		Keys:     r,
		Now:      func() time.Time { return now },
	})
	if err != nil {
		t.Fatal(err)
	}

	if c, err := v.Verify(t.Context(), f.issue(t)); err != nil || c.Subject != "u-1" {
		t.Errorf("got %v, %v; want the subject u-1", c, err)
	}
}

func TestRemoteConfiguration(t *testing.T) {
	for _, cfg := range []RemoteConfig{
		{},
		{URL: "jwks"},
		{URL: "http://shop.example/jwks"},
		{URL: "https://user:secret@shop.example/jwks"},
		{URL: "ftp://shop.example/jwks"},
		{URL: "http://localhost.attacker.example/jwks"},
	} {
		if _, err := NewRemote(cfg); !errors.Is(err, event.ErrConfig) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: got %v, want ErrConfig without the password", cfg, err)
		}
	}

	for _, url := range []string{"https://shop.example/jwks", "http://localhost:1/jwks", "http://[::1]:1/jwks"} {
		if _, err := NewRemote(RemoteConfig{URL: url}); err != nil {
			t.Error(err)
		}
	}
}

// Clusters often have no certificates. With keys for a proof, the document is fetched over plain http, and not through
// a proxy.
func TestPlainHTTPIsPermitted(t *testing.T) {
	const inside = "http://identity:8080/.well-known/jwks.json"
	if _, err := NewRemote(RemoteConfig{URL: inside}); !errors.Is(err, ErrPlainHTTP) {
		t.Errorf("not permitted: %v", err)
	}

	r, err := NewRemote(RemoteConfig{URL: inside, ProofKeys: secret.Generate("a")})
	if err != nil {
		t.Fatal(err)
	}

	if transport, ok := r.cfg.Client.Transport.(*httppool.Pool); !ok || transport.Current().Proxy != nil {
		t.Errorf("it is fetched through a %T with a proxy", r.cfg.Client.Transport)
	}

	if _, err := NewRemote(RemoteConfig{
		URL:       "ftp://identity/jwks",
		ProofKeys: secret.Generate("a"),
	}); !errors.Is(err, event.ErrConfig) {
		t.Errorf("ftp: %v", err)
	}
}
