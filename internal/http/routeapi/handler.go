package routeapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"
	"unicode"

	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/base/tracing"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// maxRunning limits the calls of one route's handler that run at the same time. Calls that have exceeded their timeout
// count until they return, so a handler that hangs cannot fill the memory.
const maxRunning = 256

// Config contains the custom routes, and connects them with the process. The functions are required if there are
// routes.
type Config struct {
	Routes []Route
	// Context returns the context for a handler. ctx already contains the principal that the route acts as.
	Context func(ctx context.Context, traced api.Trace) context.Context
	// Observe is called after each request that was authenticated, or is public. It must not block.
	Observe func(pattern string, status int, took time.Duration)
}

// Handler serves one route. It is safe for concurrent use.
type Handler struct {
	route Route
	cfg   Config
	log   *slog.Logger
	// running counts the calls of the application's handler that have not returned.
	running *share.Pool
	// bodyMemory limits the memory of large bodies, in bytes.
	bodyMemory *share.Pool
}

// New returns the Handler of one of the routes in cfg.
func New(route Route, cfg Config, log *slog.Logger) *Handler {
	return &Handler{
		route:      route,
		cfg:        cfg,
		log:        log.With("route", route.Pattern()),
		running:    share.NewPool(maxRunning),
		bodyMemory: share.NewPool(max(minBodyMemory, largeBodies*route.MaxBody)),
	}
}

// Serve serves a request. The server has authenticated the caller, unless the route is public.
func (h *Handler) Serve(call *api.Call) error {
	began := time.Now()
	response, err := h.respond(call)
	if err != nil {
		h.cfg.Observe(h.route.Pattern(), api.ProblemOf(err).Status, time.Since(began))
		return err
	}

	response.sendTo(call.Writer)
	h.cfg.Observe(h.route.Pattern(), response.Status, time.Since(began))
	return nil
}

// respond returns the response of the application's handler, or an error that contains a problem.
func (h *Handler) respond(call *api.Call) (*bufferedResponse, error) {
	actor, err := h.actor(call)
	if err != nil {
		return nil, err
	}

	for _, value := range call.Vars {
		if !isPlainSegment(value) {
			return nil, api.NewProblem(api.CodeNotFound, "There is no such path; see /docs.")
		}
	}

	body, err := h.readBody(call)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(call.Request.Context(), h.route.Timeout)
	defer cancel()
	ctx = principal.NewContext(ctx, actor)
	if span, ok := tracing.Parse(call.Trace.Parent); ok {
		ctx = oteltrace.ContextWithSpanContext(ctx, span)
	}

	// The handler may outlive this call, so it shares nothing with the connection.
	request := call.Request.Clone(h.cfg.Context(ctx, call.Trace))
	request.Pattern = h.route.Pattern()
	for name, value := range call.Vars {
		request.SetPathValue(name, value)
	}

	return h.run(call, request, body)
}

// actor returns the principal that the handler acts as.
func (h *Handler) actor(call *api.Call) (principal.Principal, error) {
	if h.route.Service != "" {
		return principal.Principal{Kind: principal.Service, ID: h.route.Service}, nil
	}

	if h.route.Public {
		return principal.Principal{}, nil
	}

	// Built-in operations rely on the policies to restrict an anonymous caller, but a custom handler may do things that
	// no policy covers.
	caller := principal.FromContext(call.Request.Context())
	if caller.Kind == principal.Anonymous {
		return caller, api.NewProblem(api.CodeUnauthenticated, "You are not logged in.")
	}

	return caller, nil
}

// isPlainSegment reports whether the decoded value of a path variable names exactly one segment. The gateway rejects
// all other values, and handlers must be able to rely on that without a gateway, too.
func isPlainSegment(value string) bool {
	if value == "" || value == "." || value == ".." {
		return false
	}

	return !strings.ContainsAny(value, `/\`) && !strings.ContainsFunc(value, unicode.IsControl)
}

// run calls the application's handler in a separate goroutine, and waits until it returns or the request's context
// ends. A handler that ignores its context is left behind. The body's memory is reserved until the handler returns.
func (h *Handler) run(call *api.Call, request *http.Request, body bufferedBody) (*bufferedResponse, error) {
	endCall, err := h.running.TryAcquire(call.Holder(), 1)
	if err != nil {
		body.release()
		return nil, overloaded(err, "requests")
	}

	began := time.Now()
	traceID := call.Trace.TraceID
	ctx := request.Context()
	request.Body = io.NopCloser(bytes.NewReader(body.data))
	response := &bufferedResponse{}
	returned := usercode.Go(func() error {
		defer endCall()
		defer body.release()
		err := usercode.Catch(func() error { return h.route.Handle(response, request) })
		// net/http removes the temporary files of a form only from the original request.
		if form := request.MultipartForm; form != nil {
			_ = form.RemoveAll() // the handler may have moved them
		}

		// The panic is logged here, because the request may have ended by now.
		if stack := usercode.Stack(err); stack.Key != "" {
			h.log.Error("the handler of a route panicked", "traceId", traceID, "error", err, stack)
		}

		return err
	})

	select {
	case err := <-returned:
		if err == nil {
			return response, nil
		}

		if ctx.Err() == nil {
			return nil, h.problemOf(err, traceID)
		}
	case <-ctx.Done():
	}

	return nil, unfinished(ctx, began)
}

// unfinished returns the problem for a request whose context has ended. That can happen before the route's timeout,
// because the server stops, or because a gateway in this process has a shorter timeout.
func unfinished(ctx context.Context, began time.Time) error {
	const precision = 10 * time.Millisecond
	reason := "was interrupted after " + time.Since(began).Round(precision).String()
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		deadline, _ := ctx.Deadline()
		reason = "did not finish within " + max(0, deadline.Sub(began)).Round(precision).String()
	}

	return api.NewProblem(api.CodeTimeout, "The request "+reason+". It may have had an effect.")
}
