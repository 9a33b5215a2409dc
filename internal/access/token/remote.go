package token

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/httppool"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
)

// RemoteConfig configures where the public keys come from.
type RemoteConfig struct {
	// URL is the address of the JWKS document. It must use https, unless it is on this host or there are ProofKeys. Set
	// Issuer instead to find the address with OpenID Connect Discovery.
	URL, Issuer string
	// ProofKeys permit an http URL on another host, whose responses must be signed with one of them (see Prove).
	ProofKeys secret.Keys
	// Client defaults to a client that does not follow redirects.
	Client *http.Client
	// Now defaults to time.Now.
	Now func() time.Time
}

const (
	// freshFor is how long keys are used before they are fetched again.
	freshFor = 5 * time.Minute
	// staleAfter is how long keys are used if they cannot be fetched. After that, no token is accepted.
	staleAfter = time.Hour
	// minFetchInterval is the minimum time between two fetches, regardless of which keys are requested.
	minFetchInterval = 10 * time.Second
	// fetchTimeout limits the duration of one fetch.
	fetchTimeout = 5 * time.Second
)

// ErrPlainHTTP is wrapped by NewRemote's error if the URL is http and this is not permitted.
var ErrPlainHTTP = errors.New("keys must be fetched over https, because anyone on the way could replace them")

// maxDocument is the maximum size of a document, in bytes.
const maxDocument = 256 << 10

// Remote is a Source that fetches and caches a JWKS document. An unknown key ID causes another fetch, but at most every
// 10 seconds and never in parallel. Tokens with forged key IDs therefore cause no load on the issuer. A Remote is safe
// for concurrent use.
type Remote struct {
	cfg RemoteConfig

	// needsProof is true for plain HTTP to another host. awaitsProof is true until AwaitProof has finished fetching.
	needsProof  bool
	awaitsProof atomic.Bool

	// fetching is a semaphore that is held during a fetch.
	fetching chan struct{}

	// mu guards the fields below.
	mu       sync.Mutex
	metadata Metadata
	keys     map[string]crypto.PublicKey
	fetched  time.Time // when keys were fetched
	tried    time.Time // when the last attempt began
	failure  error     // the result of the last attempt
}

// Metadata is a provider's discovery document (OpenID Connect Discovery 1.0, section 3).
type Metadata struct {
	Issuer  string `json:"issuer"`
	KeysURL string `json:"jwks_uri"`
	// AuthorizationURL is where users log in, and TokenURL is where a client gets tokens. RevocationURL is where a
	// client revokes tokens (RFC 7009), and LogoutURL is where users log out. The last two may be empty.
	AuthorizationURL string `json:"authorization_endpoint"`
	TokenURL         string `json:"token_endpoint"`
	RevocationURL    string `json:"revocation_endpoint"`
	LogoutURL        string `json:"end_session_endpoint"`
}

// NewRemote validates the configuration and returns a Remote. It fetches nothing yet. Errors wrap event.ErrConfig.
func NewRemote(cfg RemoteConfig) (*Remote, error) {
	// Only one of URL and Issuer is set, so the concatenation is the configured value.
	u, err := cfg.check(cfg.URL + cfg.Issuer)
	if err != nil {
		return nil, err
	}

	if cfg.Client == nil {
		cfg.Client = &http.Client{
			Transport:     httppool.Default(),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
		if u.Scheme == "http" {
			direct := http.DefaultTransport.(*http.Transport).Clone()
			direct.Proxy = nil
			cfg.Client.Transport = httppool.New(direct)
		}
	}

	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	remote := &Remote{cfg: cfg, needsProof: isExposed(u), fetching: make(chan struct{}, 1)}
	remote.awaitsProof.Store(remote.needsProof)
	return remote, nil
}

// check validates the URL of the keys, the issuer or one of the issuer's endpoints. Errors wrap event.ErrConfig.
func (cfg *RemoteConfig) check(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	isHTTPURL := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if !isHTTPURL || u.Host == "" || u.User != nil {
		return nil, fmt.Errorf("%w: the URL of the keys or of their issuer must be https://<host>/…", event.ErrConfig)
	}
	if isExposed(u) && cfg.ProofKeys.Empty() {
		return nil, fmt.Errorf("%w: %w: %s", event.ErrConfig, ErrPlainHTTP, secret.RedactURL(text))
	}

	return u, nil
}

// isExposed reports whether somebody on the network could respond in place of a URL's host.
func isExposed(u *url.URL) bool { return u.Scheme == "http" && !isLoopback(u.Hostname()) }

func isLoopback(host string) bool { return host == "localhost" || host == "127.0.0.1" || host == "::1" }

// Key returns the key with the given ID, from the cache if the cache is fresh and contains the key. The error wraps
// event.ErrNotFound if the latest document has no such key, and event.ErrUnavailable if no document is recent enough.
func (r *Remote) Key(ctx context.Context, id string) (crypto.PublicKey, error) {
	key, err := r.find(ctx, id)
	if err != nil {
		return nil, err
	}

	if key == nil {
		location := secret.RedactURL(r.cfg.URL + r.cfg.Issuer)
		return nil, fmt.Errorf("%w: no key %q at %s", event.ErrNotFound, bounded.Clip(id), location)
	}

	return key, nil
}

// Metadata returns the issuer's discovery document. It fails like Key.
func (r *Remote) Metadata(ctx context.Context) (Metadata, error) {
	_, err := r.find(ctx, "")
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.metadata, err
}

// find returns the key with the given ID, or nil if there is none. With an empty id, it only refreshes the cache.
func (r *Remote) find(ctx context.Context, id string) (crypto.PublicKey, error) {
	key, mustFetch, mayFetch := r.lookup(id)
	if mustFetch || mayFetch {
		if err := r.fetch(ctx, id, mustFetch); err != nil {
			return nil, err
		}

		key, mustFetch, _ = r.lookup(id)
	}

	if mustFetch { // the fetch failed or was throttled
		r.mu.Lock()
		defer r.mu.Unlock()
		return nil, secret.RedactError(fmt.Errorf("%w: the keys of %s: %w",
			event.ErrUnavailable, r.cfg.URL+r.cfg.Issuer, r.failure))
	}

	return key, nil
}

// lookup returns the cached key. mustFetch reports that the cache is empty or too old to be used. mayFetch reports that
// the cache is usable, but a fetch is allowed and could return newer keys.
func (r *Remote) lookup(id string) (key crypto.PublicKey, mustFetch, mayFetch bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.cfg.Now()
	age := now.Sub(r.fetched)
	if r.fetched.IsZero() || age > staleAfter {
		return nil, true, false
	}

	key = r.keys[id]
	isUnknown := key == nil && id != ""
	mayFetch = !r.isThrottled(now) && (isUnknown || age > freshFor)
	return key, false, mayFetch
}

// isThrottled reports whether the last attempt is too recent for another fetch. The caller must hold r.mu.
func (r *Remote) isThrottled(now time.Time) bool {
	return !r.tried.IsZero() && now.Sub(r.tried) < minFetchInterval
}

// fetch fetches the document once for all waiting callers. A caller whose key is cached but no longer fresh does not
// wait for another caller's fetch. If the download fails, fetch stores the error in r.failure and returns nil.
func (r *Remote) fetch(ctx context.Context, id string, mustFetch bool) error {
	select {
	case r.fetching <- struct{}{}:
	default:
		if key, _, _ := r.lookup(id); (key != nil || id == "") && !mustFetch {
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
	throttled := r.isThrottled(now)
	if !throttled {
		r.tried = now
	}
	r.mu.Unlock()
	if throttled {
		return nil
	}

	// The fetch is not cancelled with the request that started it, because other callers wait for it, and no other
	// attempt is allowed for a while.
	fetchCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fetchTimeout)
	defer cancel()
	metadata, keys, err := r.downloadKeys(fetchCtx)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.failure = err
	if err == nil {
		r.metadata = metadata
		r.keys = keys
		r.fetched = now
	}

	return nil
}

// downloadKeys downloads the keys. If an issuer is configured, it first finds their URL in the discovery document.
func (r *Remote) downloadKeys(ctx context.Context) (Metadata, map[string]crypto.PublicKey, error) {
	metadata := Metadata{KeysURL: r.cfg.URL}
	if r.cfg.Issuer != "" {
		if err := r.discover(ctx, &metadata); err != nil {
			return Metadata{}, nil, err
		}
	}

	doc, err := r.download(ctx, metadata.KeysURL)
	if err != nil {
		return Metadata{}, nil, err
	}

	keys, err := parseJWKS(doc)
	if err != nil {
		return Metadata{}, nil, err
	}
	if len(keys) == 0 {
		return Metadata{}, nil, errors.New("the JWKS document contains no usable signature key")
	}

	return metadata, keys, nil
}

// discover downloads the issuer's discovery document into metadata, and validates it.
func (r *Remote) discover(ctx context.Context, metadata *Metadata) error {
	doc, err := r.download(ctx, strings.TrimSuffix(r.cfg.Issuer, "/")+"/.well-known/openid-configuration")
	if err != nil {
		return err
	}

	if err := strictjson.DecodeForeign(doc, metadata); err != nil {
		return fmt.Errorf("the discovery document is not JSON: %w", err)
	}
	if metadata.Issuer != r.cfg.Issuer { // the keys belong to another issuer, or the setting is wrong
		return fmt.Errorf("according to the discovery document, the issuer is %q", bounded.Clip(metadata.Issuer))
	}

	if _, err := r.cfg.check(metadata.KeysURL); err != nil {
		return err
	}

	for _, optionalURL := range []string{metadata.TokenURL, metadata.RevocationURL} {
		if optionalURL == "" {
			continue
		}

		if _, err := r.cfg.check(optionalURL); err != nil {
			return err
		}
	}

	return nil
}

// download returns the document at a URL. It fails if the document is larger than maxDocument.
func (r *Remote) download(ctx context.Context, from string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, from, nil)
	if err != nil {
		return nil, err
	}

	checkProof := func(http.Header, []byte) error { return nil }
	if r.needsProof {
		checkProof = addChallenge(req, r.cfg.ProofKeys)
	}

	req.Header.Set("Accept", "application/jwk-set+json, application/json")
	res, err := r.cfg.Client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response from %s is %s", from, res.Status)
	}

	doc, err := io.ReadAll(io.LimitReader(res.Body, maxDocument+1))
	if err != nil {
		return nil, err
	}
	if len(doc) > maxDocument {
		return nil, fmt.Errorf("%s is larger than %d bytes", from, maxDocument)
	}

	return doc, checkProof(res.Header, doc)
}
