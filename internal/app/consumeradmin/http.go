package consumeradmin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// maxRequestBytes limits the size of a request body.
const maxRequestBytes = 8 << 20

// AddRoutes adds the endpoints for consumers, for dead letters and for versions of projections to the operations port.
func (a *Admin) AddRoutes(server *ops.Server) {
	server.Handle("GET /consumers", consumerHandler(a.List))
	server.Handle("POST /consumers/pause", ActionHandler(a.Pause))
	server.Handle("POST /consumers/resume", ActionHandler(a.Resume))
	server.Handle("POST /consumers/seek", ActionHandler(a.Seek))
	server.Handle("POST /consumers/forget", ActionHandler(a.Forget))

	server.Handle("GET /dead-letters", consumerHandler(a.DeadLetters))
	server.Handle("POST /dead-letters/record", ActionHandler(a.showRecord))
	server.Handle("POST /dead-letters/retry", ActionHandler(a.RetryDeadLetters))
	server.Handle("POST /dead-letters/drop", ActionHandler(a.dropDeadLetters))

	// These endpoints record a request in the store, where the processes that write the projection find it. This
	// process does not have to be one of them.
	server.Handle("GET /projections", ListHandler(a.listVersions))
	server.Handle("POST /projections/rebuild", ActionHandler(a.Rebuild))
	server.Handle("POST /projections/rollback", ActionHandler(a.rollBack))
	server.Handle("POST /projections/count", ActionHandler(a.countRows))
	server.Handle("POST /projections/cancel", ActionHandler(a.cancelRebuild))
	server.Handle("POST /projections/drop", ActionHandler(a.dropVersion))
}

// consumerHandler returns a handler that passes the query parameter "consumer" to list, and responds with the result.
func consumerHandler[Out any](list func(ctx context.Context, consumer string) (Out, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out, err := list(r.Context(), r.URL.Query().Get("consumer"))
		respond(w, out, err)
	})
}

// ListHandler returns a handler that responds with the result of list as JSON.
func ListHandler[Out any](list func(context.Context) (Out, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out, err := list(r.Context())
		respond(w, out, err)
	})
}

// ActionHandler returns a handler that passes a JSON body to action, and responds with the result as JSON.
func ActionHandler[In, Out any](action func(context.Context, In) (Out, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := decodeBody(w, r, &in); err != nil {
			respond(w, nil, fmt.Errorf("%w: %w", event.ErrMalformed, err))
			return
		}

		out, err := action(r.Context(), in)
		respond(w, out, err)
	})
}

// decodeBody decodes the JSON body of a request strictly, and stores the result in target.
func decodeBody(w http.ResponseWriter, r *http.Request, target any) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err != nil {
		return err
	}

	return strictjson.Decode(body, target)
}

// respond writes body as JSON, or a problem document if err is not nil.
func respond(w http.ResponseWriter, body any, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body)
	case errors.Is(err, event.ErrMalformed), errors.Is(err, event.ErrInvalid), errors.Is(err, event.ErrConfig):
		ops.Problem(w, http.StatusBadRequest, "malformed_request", err.Error())
	case errors.Is(err, event.ErrNotFound):
		ops.Problem(w, http.StatusNotFound, "not_found", err.Error())
	case errors.Is(err, event.ErrUnavailable):
		ops.Problem(w, http.StatusServiceUnavailable, "unavailable", err.Error())
	default:
		ops.Problem(w, http.StatusInternalServerError, "internal", err.Error())
	}
}
