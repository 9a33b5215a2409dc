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

// A live query is the ordinary query, with its policies and its tenant. It runs again when its read model has advanced,
// and its response is sent if it differs from the previous response (docs/adr/0042). Nothing is queued, so a slow
// client or a busy server skips results. Package sse manages the connection and the authentication.

const (
	// livePause is the minimum time between two runs.
	livePause = 250 * time.Millisecond
	// searchPause replaces livePause for queries that cause a refresh of a search index.
	searchPause = time.Second
	// liveHeartbeat is the time after a write at which a comment is sent. With each write, the caller is authenticated
	// again.
	liveHeartbeat = 5 * time.Second
	// LiveRefresh is the longest time between two runs. Rebuilds, policies and the clock change results, too.
	LiveRefresh = 30 * time.Second
)

// Live configures live queries. They are disabled if Watch is nil.
type Live struct {
	// Streams are shared with a gateway in the same process. The default has the default limits.
	Streams *sse.Streams
	// Watch is readstore.Waiter.Watch.
	Watch func(readstore.Model) (at []event.Position, moved <-chan struct{})
	// Runs limits how many live queries run again concurrently, so that the other PostgreSQL connections stay free. The
	// minimum is 1.
	Runs int
}

// liveQuery is a query that is open as a stream.
type liveQuery struct {
	handler  *Handler
	request  *apicore.Call
	route    *apicore.Route
	segments []string
	w        http.ResponseWriter
	// model is the read model that the query reads. WaitForTurn sets it.
	model readstore.Model
	// endTurn is nil unless the current run holds a turn.
	endTurn func()
	// lastHash is the hash of the last message, or nil before the first message.
	lastHash *[sha256.Size]byte
	// lastWrite is when the last message or heartbeat was written.
	lastWrite time.Time
}

// ServeLive responds with a stream of server-sent events. If the first run fails, the request fails. unauthenticated is
// the request as it was before authentication.
func (h *Handler) ServeLive(
	c *apicore.Call,
	rt *apicore.Route,
	segments []string,
	unauthenticated *http.Request,
) (err error) {
	if !rt.Live || h.cfg.Live.Watch == nil {
		return apicore.NewProblem(apicore.CodeNotAcceptable,
			"This cannot be a live query. Live queries are supported for lists, their items, states, a stream's "+
				"events and commands, and custom queries.")
	}

	streamRequest := sse.Request{
		Request: c.Request,
		Caller:  principal.FromContext(c.Request.Context()),
		TraceID: c.Trace.TraceID,
	}
	if h.cfg.Authenticate != nil && !c.NoCredentials {
		streamRequest.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			// Authenticate must see the request's original context, which does not contain the principal yet.
			bounded, cancel := context.WithCancel(unauthenticated.Context())
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			authenticated, err := h.cfg.Authenticate(unauthenticated.WithContext(bounded))
			if err != nil {
				return principal.Principal{}, err
			}

			return principal.FromContext(authenticated), nil
		}
	}

	rejection := h.cfg.Live.Streams.Serve(c.Writer, streamRequest, func(ctx context.Context, w http.ResponseWriter) {
		live := &liveQuery{handler: h, request: c, route: rt, segments: segments, w: w}
		err = live.serve(ctx)
	})
	if rejection != nil {
		problem := apicore.NewProblem(rejection.Code, rejection.Detail)
		if problem.Code != apicore.CodeInternal {
			problem = problem.WithHeader("Retry-After", "5")
		}

		return &apicore.CausedProblem{Problem: problem, Cause: rejection}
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

	// The model was unknown before the first run, so a change may have been missed. The channel is therefore nil at
	// first, and the second run does not wait for a change.
	var moved <-chan struct{}
	for {
		if err := q.send(result.Bytes()); err != nil {
			return nil // the caller has disconnected
		}

		if err := q.waitForNextRun(ctx, moved); err != nil {
			return nil // the stream has ended
		}

		result, moved, err = q.rerun(ctx)
		if err != nil {
			q.sendProblem(ctx, err)
			return nil
		}
	}
}

// rerun runs the query again. moved is closed when the result may be out of date. It is nil if the result may already
// be out of date.
func (q *liveQuery) rerun(ctx context.Context) (result *responseBuffer, moved <-chan struct{}, err error) {
	positions, moved := q.handler.cfg.Live.Watch(readstore.Model{
		Name:       cmp.Or(q.model.Mirrors, q.model.Name),
		Aggregates: q.model.Aggregates,
	})
	if q.model.Mirrors != "" {
		// A search index follows the rows, and shows changes only after a refresh, which Cqrs-After causes.
		result, err = q.run(ctx, event.FormatPositions(positions))
		if !errors.Is(err, query.ErrBehind) {
			return result, moved, err
		}

		moved = nil
	}

	result, err = q.run(ctx)
	return result, moved, err
}

// run runs the ordinary query, with these values of Cqrs-After.
func (q *liveQuery) run(ctx context.Context, after ...string) (*responseBuffer, error) {
	defer func() {
		if q.endTurn != nil {
			q.endTurn()
			q.endTurn = nil
		}
	}()
	out := &responseBuffer{header: http.Header{}}
	call := *q.request
	call.Writer = out
	call.Live = q
	call.Request = call.Request.WithContext(ctx)
	call.Request.Header = http.Header{"Cqrs-After": after, "Prefer": call.Request.Header["Prefer"]} // not If-None-Match

	// Parse the request again, because a custom query may modify its parameters.
	if err := q.handler.cfg.Server.Bind(&call, q.route, q.segments); err != nil {
		return nil, err
	}

	return out, q.route.Handle(&call)
}

// WaitForTurn is called when a run is about to read a model. Runs after the first wait for their turn, and write
// heartbeats while they wait.
func (q *liveQuery) WaitForTurn(ctx context.Context, m readstore.Model) (holdsTurn bool, err error) {
	q.model = m
	if q.lastHash == nil {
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

// send sends a result, unless it equals the previous result.
func (q *liveQuery) send(result []byte) error {
	sum := sha256.Sum256(result)
	if q.lastHash != nil && *q.lastHash == sum {
		return nil
	}

	q.lastHash, q.lastWrite = &sum, time.Now()
	return sse.Send(q.w, "", result)
}

func (q *liveQuery) heartbeatDue() <-chan time.Time {
	return time.After(time.Until(q.lastWrite.Add(liveHeartbeat)))
}

// heartbeat writes a heartbeat if one is due.
func (q *liveQuery) heartbeat() {
	if time.Since(q.lastWrite) >= liveHeartbeat {
		q.lastWrite = time.Now()
		_ = sse.Heartbeat(q.w) // if it fails, the context ends
	}
}

// waitForNextRun returns when the next run is due, and writes heartbeats until then. A nil channel counts as closed.
func (q *liveQuery) waitForNextRun(ctx context.Context, moved <-chan struct{}) error {
	pause := livePause
	if q.model.Mirrors != "" {
		pause = searchPause
	}

	_ = backoff.Sleep(ctx, pause) // the loop checks ctx
	refresh := time.After(LiveRefresh)
	for {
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

// sendProblem sends the problem that the ordinary query would have returned.
func (q *liveQuery) sendProblem(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}

	problem := q.handler.cfg.Server.Report(q.request, err)
	text, _ := json.Marshal(problem)     // cannot fail: a query's problem contains only strings and numbers
	_ = sse.Send(q.w, sse.Problem, text) // fails only if the caller has disconnected
}

// responseBuffer is an http.ResponseWriter that stores the response of a run. The status is always 200.
type responseBuffer struct {
	bytes.Buffer
	header http.Header
}

func (b *responseBuffer) Header() http.Header { return b.header }
func (*responseBuffer) WriteHeader(int)       {}
