package httpapi

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// A live query runs the handler of the ordinary query, so the same policies and the same tenant apply. It runs again
// when its read model has advanced, and its response is sent if it differs from the previous response.
// Matching events against the query's filters instead would need a second query engine.
// A query of one stream runs again only when that stream has changed.
// Nothing is queued, so a slow client or a busy server skips results. Package sse manages the connection and the
// authentication.

const (
	// livePause is the minimum time between two runs.
	livePause = 250 * time.Millisecond
	// searchPause replaces livePause for queries that cause a refresh of a search index.
	searchPause = time.Second
	// liveHeartbeat is how long a stream may be silent before a heartbeat (an empty comment) is sent. With each write,
	// the caller is authenticated again.
	liveHeartbeat = 5 * time.Second
)

// liveQuery is a query whose client stays connected to receive new results as server-sent events.
type liveQuery struct {
	handler *Handler
	request *api.Call
	w       http.ResponseWriter
	// model is the read model that the query reads. WaitForTurn sets it.
	model readstore.Model
	// stream is nil unless the result depends on only one stream. ofOneStream sets it.
	stream *readstore.StreamWatch
	// endTurn releases the run's turn (see service.Turns). It is nil unless the current run holds a turn.
	endTurn func()
	// lastHash is the hash of the last message, or nil before the first message.
	lastHash *[sha256.Size]byte
	// lastWrite is when the last message or heartbeat was written.
	lastWrite time.Time
}

// ofOneStream marks a handler whose result depends on only the stream in its path, as a watcher sees that stream.
func ofOneStream(call *api.Call, watcher *readstore.StreamWatcher, handle func(*api.Call) error) error {
	err := handle(call)
	if live, isLive := call.Live.(*liveQuery); isLive && err == nil && live.stream == nil {
		live.stream, err = watcher.Watch(call.Request.Context(), call.Stream)
	}

	return err
}

// ofEvents applies ofOneStream to a method whose result depends on the events of the stream in the path.
func ofEvents(method func(*Handler, *api.Call) error) func(*Handler, *api.Call) error {
	return func(h *Handler, call *api.Call) error {
		watcher := h.service.EventWatcher(call.Aggregate.Name)
		return ofOneStream(call, watcher, func(call *api.Call) error { return method(h, call) })
	}
}

// ServeLive responds with a stream of server-sent events. If the first run fails, the request fails. unauthenticated is
// the request as it was before authentication.
func (h *Handler) ServeLive(call *api.Call, endpoint *api.Endpoint, unauthenticated *http.Request) (err error) {
	if !endpoint.Live || !h.service.HasLiveQueries() {
		return api.NewProblem(api.CodeNotAcceptable,
			"This cannot be a live query. Live queries are supported for lists, their items, states, a stream's "+
				"events and commands, and custom queries.")
	}

	streamRequest := sse.Request{
		Request: call.Request,
		Caller:  call.Authenticated,
		TraceID: call.Trace.TraceID,
	}
	if h.cfg.Authenticate != nil && !call.NoCredentials {
		streamRequest.Authenticate = func(ctx context.Context) (principal.Principal, error) {
			// Authenticate must see the request's original context, which does not contain the principal yet.
			authCtx, cancel := context.WithCancel(unauthenticated.Context())
			defer cancel()
			// The check must still end when ctx ends.
			defer context.AfterFunc(ctx, cancel)()
			authenticated, err := h.cfg.Authenticate(unauthenticated.WithContext(authCtx))
			if err != nil {
				return principal.Principal{}, err
			}

			return principal.FromContext(authenticated), nil
		}
	}

	rejection := h.cfg.Streams.Serve(call.Writer, streamRequest, func(ctx context.Context, w http.ResponseWriter) {
		live := &liveQuery{handler: h, request: call, w: w}
		err = live.serve(ctx)
	})
	if rejection != nil {
		problem := api.NewProblem(rejection.Code, rejection.Detail)
		if problem.Code != api.CodeInternal {
			problem = problem.With("Retry-After", "5")
		}

		return problem.Because(rejection)
	}

	return err
}

// serve sends the first result, and then each changed result until the stream ends. It returns only the error of the
// first run. A later error is sent as an event, because the response has already begun.
func (q *liveQuery) serve(ctx context.Context) error {
	defer func() {
		if q.stream != nil {
			q.stream.Close()
		}
	}()

	result, err := q.run(ctx, q.request.Request.Header.Values("Cqrs-After")...)
	if err != nil {
		return err
	}

	maps.Copy(q.w.Header(), result.Header())
	q.w.Header().Del("ETag")
	sse.Begin(q.w)

	// The model was unknown before the first run, so a change may have been missed. The channel is therefore nil at
	// first, and the second run does not wait for a change.
	var moved <-chan struct{}
	for {
		if err := q.send(result.Body.Bytes()); err != nil {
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
func (q *liveQuery) rerun(ctx context.Context) (result *api.ResponseBuffer, moved <-chan struct{}, err error) {
	if q.stream != nil {
		moved = q.stream.Changed()
		result, err = q.run(ctx)
		return result, moved, err
	}

	positions, moved := q.handler.service.Watch(readstore.Model{
		Name:       cmp.Or(q.model.Mirrors, q.model.Name),
		Aggregates: q.model.Aggregates,
		Joins:      q.model.Joins,
	})
	if q.model.IsIndex {
		// A search index shows changes only after a refresh, and a query with Cqrs-After causes that refresh.
		result, err = q.run(ctx, wire.FormatPositions(positions))
		if !errors.Is(err, query.ErrBehind) {
			return result, moved, err
		}

		moved = nil // the index is behind, so use its current result and run again soon
	}

	result, err = q.run(ctx)
	return result, moved, err
}

// run runs the ordinary query, with these values of Cqrs-After.
func (q *liveQuery) run(ctx context.Context, after ...string) (*api.ResponseBuffer, error) {
	defer func() {
		if q.endTurn != nil {
			q.endTurn()
			q.endTurn = nil
		}
	}()
	out := &api.ResponseBuffer{}
	call := *q.request
	call.Writer = out
	call.Live = q
	call.Request = call.Request.WithContext(ctx)
	// Keep only these headers. With If-None-Match, the handler could respond with 304 and no body.
	call.Request.Header = http.Header{"Cqrs-After": after, "Prefer": call.Request.Header["Prefer"]}

	return out, q.handler.cfg.Server.Repeat(&call)
}

// WaitForTurn is called when a run is about to read a model. The first run proceeds at once. Each later run waits
// for a turn, and writes heartbeats while it waits.
func (q *liveQuery) WaitForTurn(ctx context.Context, m readstore.Model) (holdsTurn bool, err error) {
	q.model = m
	if q.lastHash == nil { // nothing has been sent yet, so this is the first run
		return false, nil
	}

	taken := make(chan struct{})
	go func() {
		defer close(taken)
		q.endTurn, err = q.handler.service.Turns().Take(ctx)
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

// heartbeatDue returns a channel that receives a value when the next heartbeat is due.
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

// waitForNextRun returns when the next run is due, and writes heartbeats until then. If moved is nil, it does not wait
// for a change of the read model.
func (q *liveQuery) waitForNextRun(ctx context.Context, moved <-chan struct{}) error {
	pause := livePause
	if q.model.IsIndex {
		pause = searchPause
	}

	_ = backoff.Sleep(ctx, pause) // the loop checks ctx
	refresh := time.After(reads.LiveRefresh)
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
