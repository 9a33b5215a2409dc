package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// bufferedBodySize is the number of bytes of a body that are read before the request is forwarded. A slow client
// does not occupy a backend while it sends these bytes.
const bufferedBodySize = 64 << 10

// initialBufferSize limits the memory that is allocated for a body before any of its bytes have arrived.
const initialBufferSize = 4 << 10

// body is the body of a request to a backend.
type body struct {
	io.Reader
	io.Closer
	// buffered is the whole body, if all of it was read before the request was forwarded.
	buffered []byte
	// complete is set when the whole body has arrived. failed holds the problem if reading the body has failed.
	complete atomic.Bool
	failed   atomic.Pointer[api.Problem]
	// reading is set while the gateway waits for the client. expired is set when the request's context has ended.
	// clientTooSlow is set if the gateway was waiting for the client at that moment.
	reading, expired, clientTooSlow atomic.Bool
}

// Read records the end of the body and its errors. This is necessary because the error of an http.Transport does not
// show whether the client or the backend is at fault.
func (b *body) Read(p []byte) (int, error) {
	b.reading.Store(true)
	n, err := b.Reader.Read(p)
	b.reading.Store(false)
	switch {
	case err == io.EOF:
		b.complete.Store(true)
	case err != nil && (!b.expired.Load() || b.clientTooSlow.Load()):
		b.failed.Store(bodyProblem(err))
	}

	return n, err
}

// interruptWhenDone interrupts reading from the client when ctx is done, because a transport does not return while it
// still reads the body. Calling stop cancels the interruption.
func (b *body) interruptWhenDone(ctx context.Context, conn http.ResponseWriter) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		b.clientTooSlow.Store(b.reading.Load())
		b.expired.Store(true)
		// A deadline in the past ends the read. If it cannot be set, the server's own deadline applies.
		_ = http.NewResponseController(conn).SetReadDeadline(time.Unix(1, 0))
	})
}

// bodyProblem converts an error from reading a request's body into the problem for the client.
func bodyProblem(err error) *api.Problem {
	var large *http.MaxBytesError
	var timeout interface{ Timeout() bool }
	var rejection *api.Problem
	switch {
	case errors.As(err, &rejection):
		return rejection
	case errors.As(err, &large):
		return api.TooLarge(large.Limit).Because(err)
	case errors.As(err, &timeout) && timeout.Timeout():
		return tooSlow().Because(err)
	}

	return api.NewProblem(api.CodeMalformed, "The body could not be read completely.").Because(err)
}

// takeBody limits the size of a request's body, and buffers its beginning, which is usually the whole body. It changes
// the request. count is called with each chunk of the body, and can reject the request at the first chunk.
func takeBody(w http.ResponseWriter, r *http.Request, maxSize int64, count func([]byte) error) error {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		r.Body = http.NoBody
		return nil
	}

	if r.ContentLength > maxSize {
		return api.TooLarge(maxSize)
	}

	source := http.MaxBytesReader(w, r.Body, maxSize)
	size := int64(bufferedBodySize)
	if r.ContentLength > 0 {
		size = min(size, r.ContentLength)
	}

	beginning := bytes.NewBuffer(make([]byte, 0, min(size+bytes.MinRead, initialBufferSize)))
	bytesRead, err := io.CopyN(beginning, source, size)
	limitedBody := &body{Reader: beginning, Closer: source}
	if rejection := count(beginning.Bytes()); rejection != nil {
		return rejection
	}

	switch {
	case errors.Is(err, io.EOF), err == nil && bytesRead == r.ContentLength:
		// The body is complete, so its real length replaces the length that the client declared.
		limitedBody.complete.Store(true)
		limitedBody.buffered = beginning.Bytes()
		r.ContentLength = bytesRead
		r.TransferEncoding = nil
		if bytesRead == 0 {
			r.Body = http.NoBody
			return nil
		}
	case err != nil:
		return bodyProblem(err)
	default:
		limitedBody.Reader = io.MultiReader(beginning, countedReader{source, count})
	}

	r.Body = limitedBody
	return nil
}

// clientFault returns a problem if the client caused the failure: its body was too large, broken or too slow.
func (c *call) clientFault(err error) *api.Problem {
	b, ok := c.r.Body.(*body)
	if !ok {
		return nil
	}

	if p := b.failed.Load(); p != nil {
		return p
	}
	if b.clientTooSlow.Load() {
		return tooSlow().Because(err)
	}

	return nil
}
