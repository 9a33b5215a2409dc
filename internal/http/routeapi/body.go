package routeapi

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// The large bodies of a route share a memory limit, because anyone can send them to a public route. The limit is
// minBodyMemory, or room for largeBodies bodies of the route's largest size if that is more.
const (
	// smallBody is the size up to which a body does not count against the limit, in bytes. So senders of large bodies
	// cannot keep ordinary webhooks out.
	smallBody     = 64 << 10
	minBodyMemory = 64 << 20
	largeBodies   = 4
	// usualGrowth is how many times larger than its text ordinary JSON is when it is decoded.
	usualGrowth = 8
)

// bufferedBody is the complete body of a request.
type bufferedBody struct {
	data []byte
	// releaseMemory is nil unless the body counts against Handler.bodyMemory.
	releaseMemory func()
}

// release must be called when the data is no longer used.
func (b bufferedBody) release() {
	if b.releaseMemory != nil {
		b.releaseMemory()
	}
}

// readBody reads the whole body before the handler starts, so that a slow client does not use up the handler's time.
func (h *Handler) readBody(call *api.Call) (bufferedBody, error) {
	if call.Request.Body == nil {
		return bufferedBody{}, nil
	}

	if call.Request.ContentLength > h.route.MaxBody {
		return bufferedBody{}, api.TooLarge(h.route.MaxBody)
	}

	source := http.MaxBytesReader(call.Conn, call.Request.Body, h.route.MaxBody)
	beginning, err := io.ReadAll(io.LimitReader(source, smallBody+1))
	if err != nil {
		return bufferedBody{}, h.bodyProblem(err)
	}

	if len(beginning) <= smallBody {
		return h.reserveDecoding(call, bufferedBody{data: beginning})
	}

	size := call.Request.ContentLength
	if size <= 0 { // unknown
		size = h.route.MaxBody
	}

	release, err := h.bodyMemory.TryAcquire(call.Holder(), size)
	if err != nil {
		return bufferedBody{}, overloaded(err, "large requests")
	}

	data, err := io.ReadAll(io.MultiReader(bytes.NewReader(beginning), source))
	if err != nil {
		release()
		return bufferedBody{}, h.bodyProblem(err)
	}

	return h.reserveDecoding(call, bufferedBody{data: data, releaseMemory: release})
}

// reserveDecoding also counts the decoded size of a body that would grow far more than usual, such as a long list of
// empty objects. After an error, the body has been released.
func (h *Handler) reserveDecoding(call *api.Call, body bufferedBody) (bufferedBody, error) {
	size := codec.DecodedSize(body.data)
	if size <= usualGrowth*int64(max(len(body.data), smallBody)) {
		return body, nil
	}

	// The reservation replaces that of the bytes, so that a single body always fits into its caller's share.
	body.release()
	release, err := h.bodyMemory.TryAcquire(call.Holder(), min(size, max(minBodyMemory/2, 2*h.route.MaxBody)))
	if err != nil {
		return bufferedBody{}, overloaded(err, "large requests")
	}

	return bufferedBody{data: body.data, releaseMemory: release}, nil
}

// bodyProblem returns the problem for an error while a body was read.
func (h *Handler) bodyProblem(err error) error {
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return api.TooLarge(h.route.MaxBody)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return api.NewProblem(api.CodeRequestTimeout, "The body did not arrive in time.")
	default:
		return api.NewProblem(api.CodeMalformed, "The body could not be read completely.")
	}
}
