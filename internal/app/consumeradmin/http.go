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
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
)

// AddRoutes adds the endpoints for consumers, for jobs and for versions of projections to the operations port.
func (a *Admin) AddRoutes(server *ops.Server) {
	server.Handle("GET /consumers", consumerHandler(a.List))
	server.Handle("POST /consumers/pause", ActionHandler(a.Pause))
	server.Handle("POST /consumers/resume", ActionHandler(a.Resume))
	server.Handle("POST /consumers/seek", ActionHandler(a.Seek))
	server.Handle("POST /consumers/forget", ActionHandler(a.Forget))

	server.Handle("GET /jobs", queryHandler(pipelineapi.JobsParams, pipelineapi.ListRequestOf, a.Jobs))
	server.Handle("GET /jobs/show", queryHandler(pipelineapi.JobParams, pipelineapi.JobIDOf, a.Job))
	server.Handle("POST /jobs/retry", ActionHandler(a.RetryJobs))
	server.Handle("POST /jobs/drop", ActionHandler(a.DropJobs))
	server.Handle("POST /jobs/plan-redo", ActionHandler(a.PlanRedo))
	server.Handle("POST /jobs/redo", ActionHandler(a.Redo))
	server.Handle("GET /operations", queryHandler(pipelineapi.ActionsParams, pipelineapi.ActionsRequestOf, a.Actions))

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

// queryHandler returns a handler that reads the query parameters as the HTTP API does, and responds with the result of
// get. So a misspelled filter is an error, and does not select everything.
func queryHandler[In, Out any](
	known []apicore.QueryParam, read func(*apicore.Params) (In, error), get func(context.Context, In) (Out, error),
) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		params, err := apicore.ParseParams(r.URL.RawQuery, known)
		if err != nil {
			respond(w, nil, err)
			return
		}

		in, err := read(params)
		if err != nil {
			respond(w, nil, err)
			return
		}

		out, err := get(r.Context(), in)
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

		author := jobs.Author{Claimed: r.Header.Get(jobs.AuthorHeader)}
		out, err := action(jobs.WithAuthor(r.Context(), author), in)
		respond(w, out, err)
	})
}

// decodeBody decodes the JSON body of a request strictly, and stores the result in target.
func decodeBody(w http.ResponseWriter, r *http.Request, target any) error {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, pipelineapi.MaxRequestBytes))
	if err != nil {
		return err
	}

	return strictjson.Decode(body, target)
}

// respond writes body as JSON, or a problem document if err is not nil.
func respond(w http.ResponseWriter, body any, err error) {
	problem, isProblem := errors.AsType[*apicore.Problem](err)
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body)
	case isProblem:
		ops.Problem(w, problem.Status, problem.Code, problem.Detail)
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
