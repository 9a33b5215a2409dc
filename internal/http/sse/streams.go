package sse

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

const (
	// maxLifetime ends every stream. It is for logins that cannot be checked again, such as one that a program's
	// middleware has put into the context.
	maxLifetime = time.Hour
	// maxConcurrentChecks limits the callers that are authenticated again at the same time. That may take a connection
	// to PostgreSQL, and new requests need them, too.
	maxConcurrentChecks = 4
)

// Config configures Streams. The zero value is valid.
type Config struct {
	// Max limits the open streams, PerCaller those of one principal, or of one network if the caller is anonymous. The
	// defaults are 5,000 and 32.
	Max, PerCaller int
	// Proxies are those in front of this process.
	Proxies httpserver.Proxies
}

// Streams are the open streams of a process. It is safe for concurrent use.
type Streams struct {
	cfg    Config
	checks chan struct{}

	mu       sync.Mutex
	open     map[*stream]struct{}
	byCaller map[string]int
	byTenant map[string]int
	// closed has the servers that streams have come through, and whether they have been shut down. nil stands for all.
	closed map[*http.Server]bool
}

// New returns Streams.
func New(cfg Config) *Streams {
	cfg.Max = cmp.Or(cfg.Max, 5000)
	cfg.PerCaller = cmp.Or(cfg.PerCaller, 32)
	return &Streams{
		cfg: cfg, checks: make(chan struct{}, maxConcurrentChecks), open: map[*stream]struct{}{},
		byCaller: map[string]int{}, byTenant: map[string]int{}, closed: map[*http.Server]bool{},
	}
}

// Request is an authenticated request that asks for a stream.
type Request struct {
	*http.Request
	Caller principal.Principal
	// Authenticate returns who the caller is by now. Its error wraps event.ErrUnavailable if that cannot be found out.
	// It is nil if the request needs no caller.
	Authenticate func(context.Context) (principal.Principal, error)
	// Began is called if the response turns out to be a stream. Optional.
	Began func()
	// TraceID is for problems.
	TraceID string
}

// streamKey is the context key of the stream within Serve.
type streamKey struct{}

// Serve calls handle, which must return when its context ends. If handle responds with a stream, each of its writes is
// checked and flushed; another response is passed on. If the request is refused, Serve writes nothing and returns why.
func (s *Streams) Serve(
	w http.ResponseWriter,
	r Request,
	handle func(context.Context, http.ResponseWriter),
) *httpproblem.Problem {
	if outer, ok := r.Context().Value(streamKey{}).(*stream); ok { // by a gateway in this process
		if outer.request.Authenticate == nil { // its route is open, but the backend has a caller
			outer.request.Caller = r.Caller
			outer.request.Authenticate = r.Authenticate
		}

		handle(r.Context(), w)
		return nil
	}

	if w := withoutFlush(w); w != nil {
		return httpproblem.Internal().Because(
			fmt.Errorf("a stream needs Flush, which %T lacks: give the middleware's ResponseWriter a method Unwrap", w))
	}

	one := &stream{ResponseWriter: w, streams: s, request: r, caller: r.Caller.OutsideTenant().String()}
	one.tenant = r.Caller.Tenant
	one.ctx, one.cancel = context.WithTimeout(context.WithValue(r.Context(), streamKey{}, one), maxLifetime)
	defer one.cancel()
	if r.Caller.Kind == principal.Anonymous {
		one.caller = httpserver.Network(s.cfg.Proxies.SourceOf(r.Request)).String()
	}

	one.server, _ = r.Context().Value(http.ServerContextKey).(*http.Server)
	if p := s.add(one); p != nil {
		return p
	}
	defer s.remove(one)
	defer func() {
		// A proxy aborts a response that it cannot finish. Streams have no end that could be missed, and the client is
		// still told why.
		p := recover()
		if err, _ := p.(error); p != nil && (one.silence == nil || !errors.Is(err, http.ErrAbortHandler)) {
			panic(p)
		}

		one.finish()
	}()
	handle(one.ctx, one)
	return nil
}

// withoutFlush returns the writer at which an http.ResponseController would give up flushing; nil if there is none.
func withoutFlush(w http.ResponseWriter) http.ResponseWriter {
	switch w := w.(type) {
	case http.Flusher, interface{ FlushError() error }:
		return nil
	case interface{ Unwrap() http.ResponseWriter }:
		return withoutFlush(w.Unwrap())
	}

	return w
}

func (s *Streams) add(one *stream) *httpproblem.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	closed, known := s.closed[one.server]
	switch {
	case closed || s.closed[nil]:
		return httpproblem.Unavailable("This server is stopping.")
	case s.byCaller[one.caller] >= s.cfg.PerCaller:
		return httpproblem.RateLimited(fmt.Sprintf("You have %d live queries open, which is the limit; close one.",
			s.cfg.PerCaller)).With("Retry-After", "5")
	case len(s.open) >= s.cfg.Max:
		return httpproblem.Unavailable("This server has its maximum of live queries.").
			Because(fmt.Errorf("%d streams are open: see http.live_queries", len(s.open)))
	case one.tenant != "" && s.byTenant[one.tenant] >= s.cfg.Max-len(s.open): // half of what other tenants leave
		return httpproblem.RateLimited("Your tenant has its maximum of live queries.").With("Retry-After", "5")
	case !known && one.server != nil: // Shutdown would wait for its streams for ever
		server := one.server
		s.closed[server] = false
		server.RegisterOnShutdown(func() { s.close(server) })
	}

	s.open[one] = struct{}{}
	s.byCaller[one.caller]++
	s.byTenant[one.tenant]++
	return nil
}

func (s *Streams) remove(one *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, one)
	s.byTenant[one.tenant]--
	if s.byTenant[one.tenant] == 0 {
		delete(s.byTenant, one.tenant)
	}

	s.byCaller[one.caller]--
	if s.byCaller[one.caller] == 0 {
		delete(s.byCaller, one.caller)
	}
}

// Len returns the number of open streams.
func (s *Streams) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// Close ends all streams, and refuses new ones. The Shutdown of an http.Server does the same for those that come
// through it.
func (s *Streams) Close() { s.close(nil) }

func (s *Streams) close(server *http.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed[server] = true
	for one := range s.open {
		if server == nil || one.server == server {
			one.cancel()
		}
	}
}
