package queryapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// A live query is the ordinary query, with its policies and its tenant. It is run again when its read model has moved,
// and its response is sent if it differs from the last one (docs/adr/0042). Nothing is queued: a client that is slow,
// or a server that is busy, skips results. Package sse sees to the connection and the login.

const (
	// livePause is the least time between two runs, searchPause if they make a search index refresh.
	livePause   = 250 * time.Millisecond
	searchPause = time.Second
	// liveHeartbeat is the time after a write at which a comment is sent. With each write, the caller is authenticated
	// again.
	liveHeartbeat = 5 * time.Second
	// LiveRefresh is the longest time between two runs. Rebuilds, policies and the clock change results, too.
	LiveRefresh = 30 * time.Second
)

// Live configures live queries. There are none without Watch.
type Live struct {
	// Streams are shared with a gateway in the same process. The default has the default limits.
	Streams *sse.Streams
	// Watch is readstore.Waiter.Watch.
	Watch func(readstore.Model) (at []event.Position, moved <-chan struct{})
	// Runs is how many live queries are run again at the same time; at least 1. The other connections to PostgreSQL
	// stay free.
	Runs int
}

// liveQuery is a query that is open as a stream.
type liveQuery struct {
	handler  *Handler
	request  *apicore.Call
	route    *apicore.Route
	segments []string
	w        http.ResponseWriter
	// model is what the query reads; WaitForTurn sets it. endTurn is nil unless the current run has a turn.
	model   readstore.Model
	endTurn func()
	// sent is the hash of the last message, nil before the first. wrote is when that or a heartbeat was written.
	sent  *[sha256.Size]byte
	wrote time.Time
}

// ServeLive responds with a stream. If the first run fails, so does the request. unauthenticated is the request as it
// came.
func (h *Handler) ServeLive(
	c *apicore.Call,
	rt *apicore.Route,
	segments []string,
	unauthenticated *http.Request,
) (err error) {
	if !rt.Live || h.cfg.Live.Watch == nil {
		return apicore.NewProblem(apicore.CodeNotAcceptable,
			"This cannot be a live query. Lists, their items, states, a stream's events and commands, and the "+
				"program's own queries can.")
	}

	r := sse.Request{Request: c.Request, Caller: principal.FromContext(c.Request.Context()), TraceID: c.Trace.TraceID}
	if h.cfg.Authenticate != nil && !c.NoCredentials {
		r.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			// The login must see the request's first context, which does not have the principal yet.
			bounded, cancel := context.WithCancel(unauthenticated.Context())
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			with, err := h.cfg.Authenticate(unauthenticated.WithContext(bounded))
			if err != nil {
				return principal.Principal{}, err
			}

			return principal.FromContext(with), nil
		}
	}

	refused := h.cfg.Live.Streams.Serve(c.Writer, r, func(ctx context.Context, w http.ResponseWriter) {
		err = (&liveQuery{handler: h, request: c, route: rt, segments: segments, w: w}).serve(ctx)
	})
	if refused != nil {
		p := apicore.NewProblem(refused.Code, refused.Detail)
		if p.Code != apicore.CodeInternal {
			p = p.WithHeader("Retry-After", "5")
		}

		return &apicore.CausedProblem{Problem: p, Cause: refused}
	}

	return err
}

func (q *liveQuery) serve(ctx context.Context) error {
	result, err := q.run(ctx, q.request.Request.Header.Values("Cqrs-After")...)
	if err != nil {
		return err
	}

	maps.Copy(q.w.Header(), result.header)
	q.w.Header().Del("ETag")
	sse.Begin(q.w)
	// The model was not known before the first run, so it may have moved unseen: the second run waits for nothing.
	var moved <-chan struct{}
	for q.send(result.Bytes()) == nil && q.await(ctx, moved) == nil {
		if result, moved, err = q.again(ctx); err != nil {
			q.fail(ctx, err)
			break
		}
	}

	return nil
}

// again runs the query again. moved is closed when its result may be out of date; nil if it may be so already.
func (q *liveQuery) again(ctx context.Context) (result *buffered, moved <-chan struct{}, err error) {
	at, moved := q.handler.cfg.Live.Watch(readstore.Model{
		Name:       cmp.Or(q.model.Mirrors, q.model.Name),
		Aggregates: q.model.Aggregates,
	})
	if q.model.Mirrors != "" { // a search index follows the rows, and shows nothing before it is refreshed
		if result, err = q.run(ctx, event.FormatPositions(at)); !errors.Is(err, query.ErrBehind) {
			return result, moved, err
		}

		moved = nil
	}

	result, err = q.run(ctx)
	return result, moved, err
}

// run runs the ordinary query, with these values of Cqrs-After.
func (q *liveQuery) run(ctx context.Context, after ...string) (*buffered, error) {
	defer func() {
		if q.endTurn != nil {
			q.endTurn()
			q.endTurn = nil
		}
	}()
	out := &buffered{header: http.Header{}}
	c := *q.request
	c.Writer, c.Live, c.Request = out, q, c.Request.WithContext(ctx)
	c.Request.Header = http.Header{"Cqrs-After": after, "Prefer": c.Request.Header["Prefer"]} // not If-None-Match
	// again, because a program's query may change its parameters
	if err := q.handler.cfg.Server.Bind(&c, q.route, q.segments); err != nil {
		return nil, err
	}

	return out, q.route.Handle(&c)
}

// WaitForTurn is called when a run is about to read a model. Runs after the first wait for their turn, with heartbeats.
func (q *liveQuery) WaitForTurn(ctx context.Context, m readstore.Model) (holdsTurn bool, err error) {
	q.model = m
	if q.sent == nil {
		return false, nil
	}

	taken := make(chan struct{})
	go func() {
		defer close(taken)
		q.endTurn, err = q.handler.turns.Take(ctx)
	}()
	for {
		select {
		case <-taken:
			return err == nil, err
		case <-q.heartbeatDue():
			q.heartbeat()
		}
	}
}

// send sends a result, unless the client has it.
func (q *liveQuery) send(result []byte) error {
	sum := sha256.Sum256(result)
	if q.sent != nil && *q.sent == sum {
		return nil
	}

	q.sent, q.wrote = &sum, time.Now()
	return sse.Send(q.w, "", result)
}

func (q *liveQuery) heartbeatDue() <-chan time.Time {
	return time.After(time.Until(q.wrote.Add(liveHeartbeat)))
}

// heartbeat writes one if it is due.
func (q *liveQuery) heartbeat() {
	if time.Since(q.wrote) >= liveHeartbeat {
		q.wrote = time.Now()
		_ = sse.Heartbeat(q.w) // if it fails, the context ends
	}
}

// await returns when the next run is due, and writes heartbeats until then. A nil channel counts as closed.
func (q *liveQuery) await(ctx context.Context, moved <-chan struct{}) error {
	pause := livePause
	if q.model.Mirrors != "" {
		pause = searchPause
	}

	_ = backoff.Sleep(ctx, pause) // it ends with ctx
	for refresh := time.After(LiveRefresh); ; {
		q.heartbeat()
		if moved == nil || ctx.Err() != nil {
			return ctx.Err()
		}

		select {
		case <-moved:
			return nil
		case <-refresh:
			return nil
		case <-ctx.Done():
		case <-q.heartbeatDue():
		}
	}
}

// fail sends the problem that the ordinary query would have been answered with.
func (q *liveQuery) fail(ctx context.Context, err error) {
	if ctx.Err() == nil {
		// a query's problem has only texts and numbers
		text, _ := json.Marshal(q.handler.cfg.Server.Report(q.request, err))
		_ = sse.Send(q.w, sse.Problem, text) // fails only if the caller has gone
	}
}

// buffered keeps the response of a run, whose status is 200.
type buffered struct {
	bytes.Buffer
	header http.Header
}

func (b *buffered) Header() http.Header { return b.header }
func (*buffered) WriteHeader(int)       {}
