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
	// maxLifetime limits every stream. It matters for logins that cannot be checked again, such as a login that the
	// application's middleware has put into the context.
	maxLifetime = time.Hour
	// maxConcurrentChecks limits how many callers are authenticated again at the same time. A check may use a
	// PostgreSQL connection, and new requests also need connections.
	maxConcurrentChecks = 4
)

// Config configures Streams. The zero value is valid.
type Config struct {
	// Max limits the number of open streams. PerCaller limits the streams of one principal, or of one network if the
	// caller is anonymous. The defaults are 5,000 and 32.
	Max, PerCaller int
	// Proxies are the trusted proxies in front of this process.
	Proxies httpserver.Proxies
}

// Streams manages the open streams of a process. It is safe for concurrent use.
type Streams struct {
	cfg    Config
	checks chan struct{}

	mu       sync.Mutex
	open     map[*stream]struct{}
	byCaller map[string]int
	byTenant map[string]int
	// closed records, for each server that a stream has come through, whether the server has been shut down. The key
	// nil stands for all servers.
	closed map[*http.Server]bool
}

// New returns a Streams without open streams.
func New(cfg Config) *Streams {
	cfg.Max = cmp.Or(cfg.Max, 5000)
	cfg.PerCaller = cmp.Or(cfg.PerCaller, 32)
	return &Streams{
		cfg:      cfg,
		checks:   make(chan struct{}, maxConcurrentChecks),
		open:     map[*stream]struct{}{},
		byCaller: map[string]int{},
		byTenant: map[string]int{},
		closed:   map[*http.Server]bool{},
	}
}

// Request is an authenticated request for a stream.
type Request struct {
	*http.Request
	Caller principal.Principal
	// Authenticate checks the request's credentials again and returns the current caller. Its error wraps
	// event.ErrUnavailable if they cannot be checked. It is nil if the request needs no authentication.
	Authenticate func(context.Context) (principal.Principal, error)
	// Began is called if the response turns out to be a stream. Optional.
	Began func()
	// TraceID is included in problems.
	TraceID string
}

// streamKey is the context key of the stream within Serve.
type streamKey struct{}

// Serve calls handle, which must return when its context ends. If handle responds with a stream, each of its writes is
// checked and flushed. Any other response is passed on unchanged. If the request is rejected, Serve writes nothing and
// returns the problem.
func (s *Streams) Serve(
	w http.ResponseWriter,
	r Request,
	handle func(context.Context, http.ResponseWriter),
) *httpproblem.Problem {
	if outer, ok := r.Context().Value(streamKey{}).(*stream); ok { // a gateway in this process already serves it
		if outer.request.Authenticate == nil { // the gateway's route is open, but the backend has a caller
			outer.request.Caller = r.Caller
			outer.request.Authenticate = r.Authenticate
		}

		handle(r.Context(), w)
		return nil
	}

	if writer := withoutFlush(w); writer != nil {
		return httpproblem.Internal().Because(fmt.Errorf(
			"a stream needs Flush, which %T lacks: give the middleware's ResponseWriter a method Unwrap", writer))
	}

	str := &stream{ResponseWriter: w, streams: s, request: r, caller: r.Caller.OutsideTenant().String()}
	str.tenant = r.Caller.Tenant
	str.ctx, str.cancel = context.WithTimeout(context.WithValue(r.Context(), streamKey{}, str), maxLifetime)
	defer str.cancel()
	if r.Caller.Kind == principal.Anonymous {
		str.caller = httpserver.Network(s.cfg.Proxies.SourceOf(r.Request)).String()
	}

	str.server, _ = r.Context().Value(http.ServerContextKey).(*http.Server)
	if problem := s.add(str); problem != nil {
		return problem
	}
	defer s.remove(str)
	defer func() {
		// A reverse proxy panics to abort a response that it cannot finish. A stream needs no abort, because it has no
		// regular end that a client could mistake the failure for, and the client must still receive the reason.
		recovered := recover()
		err, _ := recovered.(error)
		isAbortedStream := str.silence != nil && errors.Is(err, http.ErrAbortHandler)
		if recovered != nil && !isAbortedStream {
			panic(recovered)
		}

		str.finish()
	}()
	handle(str.ctx, str)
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

func (s *Streams) add(str *stream) *httpproblem.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	closed, known := s.closed[str.server]
	switch {
	case closed || s.closed[nil]:
		return httpproblem.Unavailable("This server is stopping.")
	case s.byCaller[str.caller] >= s.cfg.PerCaller:
		return httpproblem.RateLimited(fmt.Sprintf("You have %d live queries open, which is the limit; close one.",
			s.cfg.PerCaller)).With("Retry-After", "5")
	case len(s.open) >= s.cfg.Max:
		return httpproblem.Unavailable("This server has its maximum of live queries.").
			Because(fmt.Errorf("%d streams are open: see http.live_queries", len(s.open)))
	case str.tenant != "" && s.byTenant[str.tenant] >= s.cfg.Max-len(s.open): // half of the slots left by others
		return httpproblem.RateLimited("Your tenant has its maximum of live queries.").With("Retry-After", "5")
	case !known && str.server != nil: // Shutdown would wait forever for its streams
		server := str.server
		s.closed[server] = false
		server.RegisterOnShutdown(func() { s.close(server) })
	}

	s.open[str] = struct{}{}
	s.byCaller[str.caller]++
	s.byTenant[str.tenant]++
	return nil
}

func (s *Streams) remove(str *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, str)
	s.byTenant[str.tenant]--
	if s.byTenant[str.tenant] == 0 {
		delete(s.byTenant, str.tenant)
	}

	s.byCaller[str.caller]--
	if s.byCaller[str.caller] == 0 {
		delete(s.byCaller, str.caller)
	}
}

// Len returns the number of open streams.
func (s *Streams) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.open)
}

// Close ends all streams and rejects new ones. The Shutdown of an http.Server does the same for the streams of that
// server.
func (s *Streams) Close() { s.close(nil) }

func (s *Streams) close(server *http.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed[server] = true
	for str := range s.open {
		if server == nil || str.server == server {
			str.cancel()
		}
	}
}
