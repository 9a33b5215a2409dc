package token

import (
	"cmp"
	"context"
	"crypto"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
)

// RemoteConfig configures where the public keys come from.
type RemoteConfig struct {
	// URL is that of the JWKS document. It must be https, unless it is on this host or PlainHTTP is set. Without it,
	// the URL is found by OpenID Connect Discovery, below Issuer.
	URL, Issuer string
	// PlainHTTP also permits an http URL on another host, which is fetched directly and never through a proxy. Anyone
	// who can answer in its place can let anybody in. So use it only in networks that nobody else has access to, such
	// as a cluster's own.
	PlainHTTP bool
	// Client defaults to one that does not follow redirects.
	Client *http.Client
	// Now defaults to time.Now.
	Now func() time.Time
}

const (
	// freshFor is how long keys are used before they are fetched again.
	freshFor = 5 * time.Minute
	// staleAfter is how long keys are used if they cannot be fetched. After that, nobody is let in.
	staleAfter = time.Hour
	// minFetchInterval is the minimum time between two fetches, whatever keys are requested.
	minFetchInterval = 10 * time.Second
	// fetchTimeout is that of a fetch.
	fetchTimeout = 5 * time.Second
)

// ErrPlainHTTP is wrapped by NewRemote's error if the URL is http and this is not permitted.
var ErrPlainHTTP = errors.New("keys must be fetched over https, because anyone on the way could replace them")

// maxDocument is the maximum size of a document, in bytes.
const maxDocument = 256 << 10

// Remote is a Source that fetches and caches a JWKS document. An unknown key makes it fetch the document again, but at
// most every 10 seconds, and never in parallel. So tokens with made-up key IDs cause the issuer no load. It is safe
// for concurrent use.
type Remote struct {
	cfg RemoteConfig

	// fetching contains a token while somebody fetches.
	fetching chan struct{}

	mu       sync.Mutex
	metadata Metadata
	keys     map[string]crypto.PublicKey
	fetched  time.Time // when keys were fetched
	tried    time.Time // when fetching them was last tried
	failure  error     // the result of the last try
}

// Metadata is what a provider says about itself (OpenID Connect Discovery 1.0, section 3).
type Metadata struct {
	Issuer  string `json:"issuer"`
	KeysURL string `json:"jwks_uri"`
	// AuthorizationURL is where users log in, and TokenURL where a client gets their tokens. RevocationURL is where it
	// returns them (RFC 7009), and LogoutURL where users log out; either may be empty.
	AuthorizationURL string `json:"authorization_endpoint"`
	TokenURL         string `json:"token_endpoint"`
	RevocationURL    string `json:"revocation_endpoint"`
	LogoutURL        string `json:"end_session_endpoint"`
}

// NewRemote checks the configuration. It fetches nothing yet. Errors wrap event.ErrConfig.
func NewRemote(cfg RemoteConfig) (*Remote, error) {
	u, err := cfg.check(cfg.URL + cfg.Issuer)
	if err != nil {
		return nil, err
	}

	if cfg.Client == nil {
		cfg.Client = &http.Client{
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		if u.Scheme == "http" {
			direct := http.DefaultTransport.(*http.Transport).Clone()
			direct.Proxy = nil
			cfg.Client.Transport = direct
		}
	}

	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	return &Remote{cfg: cfg, fetching: make(chan struct{}, 1)}, nil
}

// check checks a URL from which keys are fetched, or one that leads there. Errors wrap event.ErrConfig.
func (cfg *RemoteConfig) check(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.User != nil || u.Scheme != "https" && u.Scheme != "http" {
		return nil, fmt.Errorf("%w: the URL of the keys or of their issuer must be https://<host>/…", event.ErrConfig)
	}
	if u.Scheme == "http" && !cfg.PlainHTTP && !isLoopback(u.Hostname()) {
		return nil, fmt.Errorf("%w: %w: %s", event.ErrConfig, ErrPlainHTTP, secret.RedactURL(text))
	}

	return u, nil
}

func isLoopback(host string) bool { return host == "localhost" || host == "127.0.0.1" || host == "::1" }

// Key returns a key, from the cache if it is fresh and contains the key. The error wraps event.ErrNotFound if the
// issuer is not known to have such a key, and event.ErrUnavailable if no document is recent enough to tell.
func (r *Remote) Key(ctx context.Context, id string) (crypto.PublicKey, error) {
	key, err := r.find(ctx, id)
	if err == nil && key == nil {
		err = fmt.Errorf("%w: no key %q at %s", event.ErrNotFound, truncate(id),
			secret.RedactURL(r.cfg.URL+r.cfg.Issuer))
	}

	return key, err
}

// Metadata returns what the issuer says about itself. Its errors are those of Key.
func (r *Remote) Metadata(ctx context.Context) (Metadata, error) {
	_, err := r.find(ctx, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.metadata, err
}

// find returns a key, or nil if there is none. An empty id stands for none.
func (r *Remote) find(ctx context.Context, id string) (crypto.PublicKey, error) {
	key, must, may := r.lookup(id)
	if must || may {
		if err := r.fetch(ctx, id, must); err != nil {
			return nil, err
		}

		key, must, _ = r.lookup(id)
	}

	if must { // still
		r.mu.Lock()
		defer r.mu.Unlock()
		return nil, secret.RedactError(fmt.Errorf("%w: the keys of %s: %w",
			event.ErrUnavailable, r.cfg.URL+r.cfg.Issuer, r.failure))
	}

	return key, nil
}

// lookup returns the cached key. must reports that a fetch is required to say anything, and may that one could bring
// more keys.
func (r *Remote) lookup(id string) (key crypto.PublicKey, must, may bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.cfg.Now()
	key = r.keys[id]
	throttled := !r.tried.IsZero() && now.Sub(r.tried) < minFetchInterval
	must = r.fetched.IsZero() || now.Sub(r.fetched) > staleAfter
	if must {
		return nil, true, false
	}

	return key, false, !throttled && (key == nil && id != "" || now.Sub(r.fetched) > freshFor)
}

// fetch fetches the document once for all waiting callers. If the key is cached but no longer fresh, they do not wait
// for another caller's fetch.
func (r *Remote) fetch(ctx context.Context, id string, must bool) error {
	select {
	case r.fetching <- struct{}{}:
	default:
		if key, _, _ := r.lookup(id); (key != nil || id == "") && !must {
			return nil
		}

		select {
		case r.fetching <- struct{}{}:
		case <-ctx.Done():
			return fmt.Errorf("wait for the JWKS document: %w", ctx.Err())
		}
	}
	defer func() { <-r.fetching }()
	// Another caller may have fetched it in the meantime.
	r.mu.Lock()
	now := r.cfg.Now()
	throttled := !r.tried.IsZero() && now.Sub(r.tried) < minFetchInterval
	if !throttled {
		r.tried = now
	}
	r.mu.Unlock()
	if throttled {
		return nil
	}

	// The fetch is not cancelled with the request that started it, because others wait for it, and it counts as the
	// only try.
	fetching, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	about, keys, err := r.downloadKeys(fetching)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure = err
	if err == nil {
		r.metadata = about
		r.keys = keys
		r.fetched = now
	}

	return nil
}

// downloadKeys fetches the keys, after the document that says where they are.
func (r *Remote) downloadKeys(ctx context.Context) (about Metadata, keys map[string]crypto.PublicKey, err error) {
	about.KeysURL = r.cfg.URL
	if r.cfg.Issuer != "" {
		doc, err := r.download(ctx, strings.TrimSuffix(r.cfg.Issuer, "/")+"/.well-known/openid-configuration")
		if err != nil {
			return about, nil, err
		}

		if err := json.Unmarshal(doc, &about); err != nil {
			return about, nil, fmt.Errorf("its metadata are not JSON: %w", err)
		}
		if about.Issuer != r.cfg.Issuer { // somebody else's keys, or a wrong setting
			return about, nil, fmt.Errorf("its metadata say that the issuer is %q", truncate(about.Issuer))
		}

		for _, u := range []string{
			about.KeysURL, cmp.Or(about.TokenURL, about.KeysURL),
			cmp.Or(about.RevocationURL, about.KeysURL),
		} {
			if _, err := r.cfg.check(u); err != nil {
				return about, nil, err
			}
		}
	}

	doc, err := r.download(ctx, about.KeysURL)
	if err != nil {
		return about, nil, err
	}

	keys, err = parseJWKS(doc)
	if err == nil && len(keys) == 0 {
		err = errors.New("there is none that can have signed a token")
	}

	return about, keys, err
}

func (r *Remote) download(ctx context.Context, from string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}

	req.Header.Set("Accept", "application/jwk-set+json, application/json")
	res, err := r.cfg.Client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the answer of %s is %s", from, res.Status)
	}

	doc, err := io.ReadAll(io.LimitReader(res.Body, maxDocument+1))
	if err == nil && len(doc) > maxDocument {
		err = fmt.Errorf("%s is larger than %d bytes", from, maxDocument)
	}

	return doc, err
}
