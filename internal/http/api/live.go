package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/backoff"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/reads"
)

// A live query is the ordinary query, with its policies and its tenant. It is run again when its read model has moved, and its response is
// sent if it differs from the last one (docs/adr/0042). Nothing is queued: a client that is slow, or a server that is busy, skips results.
// Package sse sees to the connection and the login.

const (
	// livePause is the least time between two runs.
	livePause = 250 * time.Millisecond
	// liveHeartbeat is the longest time between two writes. With each, the caller is authenticated again.
	liveHeartbeat = 5 * time.Second
	// liveRefresh is the longest time between two runs. Rebuilds, policies and the clock change results, too.
	liveRefresh = 30 * time.Second
)

// Live configures live queries. There are none without Watch.
type Live struct {
	// Streams are shared with a gateway in the same process. The default has the default limits.
	Streams *sse.Streams
	// Watch is reads.Waiter.Watch.
	Watch func(reads.Model) (at []event.Position, moved <-chan struct{})
	// Runs is how many live queries are run again at the same time; at least 1. The other connections to PostgreSQL stay free.
	Runs int
}

// liveQuery is a query that is open as a stream.
type liveQuery struct {
	api      *API
	request  *call
	route    *route
	segments []string
	// model is what the query reads; caughtUp sets it. began is when the current run got its turn; zero if it has none.
	model reads.Model
	began time.Time
	// sent is the hash of the last message, nil before the first. wrote is when that or a heartbeat was written.
	sent  *[sha256.Size]byte
	wrote time.Time
}

// serveLive responds with a stream. If the first run fails, so does the request. unauthenticated is the request as it came.
func (a *API) serveLive(c *call, rt *route, segments []string, unauthenticated *http.Request) (err error) {
	if !rt.live || a.cfg.Live.Watch == nil {
		return problem(codeNotAcceptable, "This cannot be a live query. Lists, their items, states, a stream's events and the program's own queries can.")
	}
	r := sse.Request{Request: c.r, Caller: principal.FromContext(c.r.Context()), TraceID: c.trace.TraceID}
	if a.cfg.Authenticate != nil {
		r.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			// The login must see the request's first context, which does not have the principal yet.
			bounded, cancel := context.WithCancel(unauthenticated.Context())
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			with, err := a.cfg.Authenticate(unauthenticated.WithContext(bounded))
			if err != nil {
				return principal.Principal{}, err
			}
			return principal.FromContext(with), nil
		}
	}
	refused := a.cfg.Live.Streams.Serve(c.w, r, func(ctx context.Context, w http.ResponseWriter) {
		err = (&liveQuery{api: a, request: c, route: rt, segments: segments}).serve(ctx, w)
	})
	if refused != nil {
		p := problem(refused.Code, refused.Detail)
		if p.Code != codeInternal {
			p = p.with("Retry-After", "5")
		}
		return &causedProblem{p, refused}
	}
	return err
}

func (q *liveQuery) serve(ctx context.Context, w http.ResponseWriter) error {
	header := q.request.r.Header.Clone()
	header.Del("If-None-Match")
	result, err := q.run(ctx, header)
	if err != nil {
		return err
	}
	maps.Copy(w.Header(), result.header)
	w.Header().Del("ETag")
	sse.Begin(w)
	header.Del("Cqrs-After")
	// The model was not known before the first run, so it may have moved unseen: the second run waits for nothing.
	var moved <-chan struct{}
	for q.send(w, result.Bytes()) == nil && q.await(ctx, w, moved) == nil {
		var at []event.Position
		if at, moved = q.api.cfg.Live.Watch(reads.Model{Name: cmp.Or(q.model.Mirrors, q.model.Name), Aggregates: q.model.Aggregates}); q.model.Mirrors != "" {
			header.Set("Cqrs-After", event.FormatPositions(at)) // a search index follows the rows, and shows nothing before it is refreshed
		}
		if result, err = q.run(ctx, header); err != nil {
			q.fail(ctx, w, err)
			break
		}
	}
	return nil
}

// run runs the ordinary query.
func (q *liveQuery) run(ctx context.Context, header http.Header) (*buffered, error) {
	defer q.endTurn()
	out, c := &buffered{header: http.Header{}}, *q.request
	c.w, c.live, c.r = out, q, c.r.WithContext(ctx)
	c.r.Header = header
	if err := q.api.bind(&c, q.route, q.segments); err != nil { // again, because a program's query may change its parameters
		return nil, err
	}
	return out, q.route.handle(&c)
}

// takeTurn is called when a run is about to read a model. Runs after the first wait for their turn, in the order of their arrival.
func (q *liveQuery) takeTurn(ctx context.Context, m reads.Model) error {
	if q.model = m; q.sent == nil {
		return nil
	}
	err := q.api.turns.Acquire(ctx, 1)
	if err == nil {
		q.began = time.Now()
	}
	return err
}

// endTurn passes the turn on after as long again as the run took. So live queries leave time to the rest of the system, however many are due.
func (q *liveQuery) endTurn() {
	if !q.began.IsZero() {
		time.AfterFunc(min(time.Since(q.began), livePause), func() { q.api.turns.Release(1) })
		q.began = time.Time{}
	}
}

// send sends a result, unless the client has it.
func (q *liveQuery) send(w http.ResponseWriter, result []byte) error {
	sum := sha256.Sum256(result)
	if q.sent != nil && *q.sent == sum {
		return nil
	}
	q.sent, q.wrote = &sum, time.Now()
	return sse.Send(w, "", result)
}

// await returns when the next run is due, and writes heartbeats until then. A nil channel counts as closed.
func (q *liveQuery) await(ctx context.Context, w http.ResponseWriter, moved <-chan struct{}) error {
	if err := backoff.Sleep(ctx, livePause); err != nil || moved == nil {
		return err
	}
	for refresh := time.After(liveRefresh); ; {
		if time.Since(q.wrote) >= liveHeartbeat {
			if q.wrote = time.Now(); sse.Heartbeat(w) != nil {
				return context.Canceled
			}
		}
		select {
		case <-moved:
			return nil
		case <-refresh:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Until(q.wrote.Add(liveHeartbeat))):
		}
	}
}

// fail sends the problem that the ordinary query would have been answered with.
func (q *liveQuery) fail(ctx context.Context, w http.ResponseWriter, err error) {
	if ctx.Err() == nil {
		text, _ := json.Marshal(q.api.reported(q.request, err)) // a query's problem has only texts and numbers
		_ = sse.Send(w, sse.Problem, text)                      // fails only if the caller has gone
	}
}

// buffered keeps the response of a run, whose status is 200.
type buffered struct {
	bytes.Buffer
	header http.Header
}

func (b *buffered) Header() http.Header { return b.header }
func (*buffered) WriteHeader(int)       {}
