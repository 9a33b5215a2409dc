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
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

const (
	// maxLifetime limits every stream. It matters for logins that cannot be checked again, such as a login that the
	// application's middleware has put into the context.
	maxLifetime = time.Hour
	// maxConcurrentChecks limits how many callers are authenticated again at the same time. A check may use a
	// PostgreSQL connection, and new requests also need connections.
	maxConcurrentChecks = 4
	// The defaults of Config.Max and Config.PerCaller.
	defaultMax       = 5000
	defaultPerCaller = 32
)

// Config configures Streams. The zero value is valid.
type Config struct {
	// Max limits the number of open streams. PerCaller limits the streams of one principal, or of one network if the
	// caller is anonymous. The defaults are 5,000 and 32.
	Max, PerCaller int
	// Proxies are the trusted proxies in front of this process.
	Proxies api.Proxies
}

// Streams manages the open streams of a process. It is safe for concurrent use.
type Streams struct {
	cfg Config
	// checks is a semaphore that enforces maxConcurrentChecks.
	checks chan struct{}

	mu   sync.Mutex
	open map[*stream]struct{}
	// byCaller and byTenant count the open streams.
	byCaller map[string]int
	byTenant map[string]int
	// anonymous counts the open streams of all anonymous callers.
	anonymous int
	// closed records, for each server that a stream has come through, whether the server has been shut down. The key
	// nil stands for all servers.
	closed map[*http.Server]bool
}

// New returns a Streams without open streams.
func New(cfg Config) *Streams {
	cfg.Max = cmp.Or(cfg.Max, defaultMax)
	cfg.PerCaller = cmp.Or(cfg.PerCaller, defaultPerCaller)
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
	// event.ErrUnavailable if the credentials cannot be checked. Authenticate is nil if the request needs no
	// authentication.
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
) *api.Problem {
	if outer, ok := r.Context().Value(streamKey{}).(*stream); ok { // a gateway in this process already serves it
		if outer.request.Authenticate == nil { // the gateway's route is open, but the backend has a caller
			outer.request.Caller = r.Caller
			outer.request.Authenticate = r.Authenticate
		}

		handle(r.Context(), w)
		return nil
	}

	if writer := withoutFlush(w); writer != nil {
		return api.InternalError().Because(fmt.Errorf(
			"a stream needs Flush, which %T lacks: give the middleware's ResponseWriter a method Unwrap", writer))
	}

	current := &stream{ResponseWriter: w, streams: s, request: r, caller: r.Caller.OutsideTenant().String()}
	current.tenant = r.Caller.Tenant
	current.ctx, current.cancel = context.WithTimeout(context.WithValue(r.Context(), streamKey{}, current), maxLifetime)
	defer current.cancel()
	if r.Caller.Kind == principal.Anonymous {
		current.isAnonymous = true
		current.caller = api.Network(s.cfg.Proxies.SourceOf(r.Request)).String()
	}

	current.server, _ = r.Context().Value(http.ServerContextKey).(*http.Server)
	if problem := s.add(current); problem != nil {
		return problem
	}
	defer s.remove(current)
	defer func() {
		// A reverse proxy panics to abort a response that it cannot finish. The abort shows the client that a body is
		// incomplete. A stream is never complete, so it needs no abort. The panic is therefore stopped here, and the
		// client still receives the reason why the stream ends.
		recovered := recover()
		err, _ := recovered.(error)
		isAbortedStream := current.silence != nil && errors.Is(err, http.ErrAbortHandler)
		if recovered != nil && !isAbortedStream {
			panic(recovered)
		}

		current.finish()
	}()
	handle(current.ctx, current)
	return nil
}

// withoutFlush returns nil if w can be flushed. Otherwise it returns the wrapped writer that has neither a Flush nor
// an Unwrap method.
func withoutFlush(w http.ResponseWriter) http.ResponseWriter {
	switch w := w.(type) {
	case http.Flusher, interface{ FlushError() error }:
		return nil
	case interface{ Unwrap() http.ResponseWriter }:
		return withoutFlush(w.Unwrap())
	}

	return w
}

// add registers a stream. It returns a problem if a limit has been reached, or if the server is stopping.
func (s *Streams) add(opened *stream) *api.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	closed, known := s.closed[opened.server]
	switch {
	case closed || s.closed[nil]:
		return api.Unavailable("This server is stopping.")
	case s.byCaller[opened.caller] >= s.cfg.PerCaller:
		detail := fmt.Sprintf("You have %d live queries open, which is the limit; close one.", s.cfg.PerCaller)
		return api.NewProblem(api.CodeRateLimited, detail).With("Retry-After", "5")
	case len(s.open) >= s.cfg.Max:
		return api.Unavailable("This server has its maximum of live queries.").
			Because(fmt.Errorf("%d streams are open: see http.live_queries", len(s.open)))
	case opened.tenant != "" && s.byTenant[opened.tenant] >= s.cfg.Max-len(s.open):
		// A tenant may hold as many streams as there are free slots. That is half of what the others leave free.
		return api.NewProblem(api.CodeRateLimited, "Your tenant has its maximum of live queries.").
			With("Retry-After", "5")
	case opened.isAnonymous && s.anonymous >= s.cfg.Max-len(s.open):
		// Without this limit, callers with many addresses could leave no streams to the users who have logged in.
		return api.NewProblem(api.CodeRateLimited, "Callers without a login have their maximum of live queries.").
			With("Retry-After", "5")
	case !known && opened.server != nil:
		// This is the first stream of its server. Without the hook, Shutdown would wait forever for the streams.
		server := opened.server
		s.closed[server] = false
		server.RegisterOnShutdown(func() { s.close(server) })
	}

	s.open[opened] = struct{}{}
	s.byCaller[opened.caller]++
	s.byTenant[opened.tenant]++
	if opened.isAnonymous {
		s.anonymous++
	}

	return nil
}

func (s *Streams) remove(removed *stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, removed)
	if removed.isAnonymous {
		s.anonymous--
	}

	s.byTenant[removed.tenant]--
	if s.byTenant[removed.tenant] == 0 {
		delete(s.byTenant, removed.tenant)
	}

	s.byCaller[removed.caller]--
	if s.byCaller[removed.caller] == 0 {
		delete(s.byCaller, removed.caller)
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

// close ends the streams of one server, or of all servers if the argument is nil.
func (s *Streams) close(server *http.Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed[server] = true
	for openStream := range s.open {
		if server == nil || openStream.server == server {
			openStream.cancel()
		}
	}
}
