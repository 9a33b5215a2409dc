package identity

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Links and codes work only once, and recovery codes are returned only once. A client that repeats a successful
// request, for example after a double click, would therefore get an error and lose the result. With the header
// Idempotency-Key, it gets the first response again, from any process.

const (
	// responseLifetime is how long a response is repeated.
	responseLifetime = time.Minute
	// minKeyLength excludes idempotency keys that can be guessed. With such a key, an attacker who has seen a code
	// could get the tokens of its login.
	minKeyLength = 16
	// claimPollInterval is how often a repetition checks whether the first request has finished.
	claimPollInterval = 50 * time.Millisecond
)

// idempotencyKeyParam describes the header for the OpenAPI document.
var idempotencyKeyParam = api.HeaderParam("Idempotency-Key",
	"A random text of at least 16 characters. If the same request has succeeded with this key within the last minute, "+
		"it gets the same response, and has no further effect.")

// takesIdempotencyKey reports whether the repetitions of a request are recognized. A refresh has its own rules for
// repetitions, which detect a stolen token.
func takesIdempotencyKey(method, path string) bool {
	return (method == http.MethodPost || method == http.MethodDelete) && path != "/v1/auth/refresh"
}

// savedResponse is a successful response to a request with an idempotency key.
type savedResponse struct {
	Status int
	Header http.Header
	Body   []byte
}

func (r *savedResponse) write(w http.ResponseWriter) {
	maps.Copy(w.Header(), r.Header)
	w.WriteHeader(r.Status)
	_, _ = w.Write(r.Body) // This fails only if the client has disconnected.
}

// withoutRepetitions returns a handler that passes a request with an idempotency key to next only until it succeeds.
func (s *Service) withoutRepetitions(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Idempotency-Key")
		bare, isQuoted := wire.UnquoteKey(key)
		switch {
		case !takesIdempotencyKey(r.Method, r.URL.Path) || len(cmp.Or(bare, key)) < minKeyLength:
			next.ServeHTTP(w, r)
		case isQuoted:
			// All spellings meet at the bare key. A release that compares keys exactly knows only the quoted one.
			s.once(bare, s.once(key, next)).ServeHTTP(w, r)
		default:
			s.once(key, next).ServeHTTP(w, r)
		}
	})
}

// once returns a handler that calls next unless the same request has succeeded with a key.
func (s *Service) once(key string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// If a disconnect interrupted the claim, the claim might exist without a request that ends it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), s.cfg.Timeout)
		defer cancel()
		keys, ok := s.keysOfRequest(ctx, r, key)
		if !ok { // The handler reports what is wrong.
			next.ServeHTTP(w, r)
			return
		}

		response, err := s.claimRequest(ctx, keys)
		if err != nil {
			traceID := api.TraceOf(r.Header).TraceID
			s.cfg.Logger.Warn("cannot check whether a request is a repetition", "traceId", traceID, "error", err)
			problemOf(err).Write(w, r, traceID)
			return
		}

		if response == nil {
			response = s.handleClaimed(next, r, keys)
		}

		response.write(w)
	})
}

// requestKeys are keys that only the same request leads to.
type requestKeys struct{ secret.Keys }

// id returns the ID of the request's row, which reveals neither the keys nor a password in the request.
func (k requestKeys) id() []byte {
	_, id := k.Derive("id").Current()
	return id
}

// keysOfRequest derives keys from all that identifies a request. It reports false if the request has an invalid token,
// or a body that cannot be read. The body can be read again afterwards.
func (s *Service) keysOfRequest(ctx context.Context, r *http.Request, key string) (_ requestKeys, ok bool) {
	session := "" // A repetition may have a newer token of the same session.
	if r.Header.Get("Authorization") != "" {
		sender, err := s.authenticate(ctx, r)
		if err != nil {
			return requestKeys{}, false
		}

		session = sender.Session
	}

	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
	if err != nil || len(body) > maxBody {
		return requestKeys{}, false
	}

	identity := []string{key, session, r.Method, r.URL.Path, string(body)}
	digest := sha256.Sum256(fmt.Appendf(nil, "%q", identity))
	return requestKeys{s.keys.responses.Derive(fmt.Sprintf("%x", digest))}, true
}

// claimRequest returns the response that the same request has got, or nil if the caller must handle the request. It
// waits while the same request is being handled.
func (s *Service) claimRequest(ctx context.Context, keys requestKeys) (*savedResponse, error) {
	for {
		isClaimed, sealed, err := s.cfg.Accounts.ClaimRequest(ctx, keys.id(), s.cfg.Timeout)
		if err != nil || isClaimed {
			return nil, err
		}

		if plain, ok := keys.Open(sealed); ok {
			var response savedResponse
			return &response, json.Unmarshal(plain, &response)
		}

		if err := backoff.Sleep(ctx, claimPollInterval); err != nil {
			return nil, err
		}
	}
}

// handleClaimed handles a request, and saves its response if it has succeeded. A browser disconnects from the first
// request of a double click, so that does not interrupt the work.
func (s *Service) handleClaimed(next http.Handler, r *http.Request, keys requestKeys) *savedResponse {
	var buffer api.ResponseBuffer
	next.ServeHTTP(&buffer, r)
	response := &savedResponse{
		Status: max(buffer.Status, http.StatusOK),
		Header: buffer.Header(),
		Body:   buffer.Body.Bytes(),
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), s.cfg.Timeout)
	defer cancel()
	var err error
	if response.Status < http.StatusMultipleChoices {
		plain, _ := json.Marshal(response) // cannot fail for strings and numbers
		err = s.cfg.Accounts.SaveResponse(ctx, keys.id(), keys.Seal(plain), responseLifetime)
	} else {
		err = s.cfg.Accounts.ReleaseRequest(ctx, keys.id())
	}
	if err != nil {
		s.cfg.Logger.Warn("a repetition of a request will not get the same response", "error", err)
	}

	return response
}
