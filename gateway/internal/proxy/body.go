package proxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
)

// buffered is how much of a body is read before the request is forwarded, in bytes. Clients that send slowly do not
// occupy a backend until then.
const buffered = 64 << 10

// body is the body of a request to a backend.
type body struct {
	io.Reader
	io.Closer
	// text is the whole body, if all of it was read before the request was forwarded.
	text []byte
	// whole is set when the whole body has arrived. failed is what was wrong with it.
	whole  atomic.Bool
	failed atomic.Pointer[problem]
	// reading is set while the gateway waits for the client. over is set when the request's time is over, and late if
	// the gateway was waiting for the client at that moment.
	reading, over, late atomic.Bool
}

// Read notes the end of the body and its errors. A transport's error does not show whether the client or the backend is
// at fault.
func (b *body) Read(p []byte) (int, error) {
	b.reading.Store(true)
	n, err := b.Reader.Read(p)
	b.reading.Store(false)
	switch {
	case err == io.EOF:
		b.whole.Store(true)
	case err != nil && (!b.over.Load() || b.late.Load()):
		b.failed.Store(bodyProblem(err))
	}

	return n, err
}

// bound ends reading from the client when ctx is done, because a transport does not return while it still reads the
// body. stop undoes it.
func (b *body) bound(ctx context.Context, conn http.ResponseWriter) (stop func() bool) {
	return context.AfterFunc(ctx, func() {
		b.late.Store(b.reading.Load())
		b.over.Store(true)
		// if this fails, the server's own deadline applies
		_ = http.NewResponseController(conn).SetReadDeadline(time.Unix(1, 0))
	})
}

func bodyProblem(err error) *problem {
	var large *http.MaxBytesError
	var timeout interface{ Timeout() bool }
	var refused *problem
	switch {
	case errors.As(err, &refused):
		return refused
	case errors.As(err, &large):
		return tooLarge().Because(err)
	case errors.As(err, &timeout) && timeout.Timeout():
		return tooSlow().Because(err)
	}

	return httpproblem.Malformed("The body could not be read completely.").Because(err)
}

// takeBody limits the size of a request's body, and reads its beginning, which is usually all of it. It changes the
// request. count gets the whole body, part by part, and may refuse it at the beginning.
func takeBody(w http.ResponseWriter, r *http.Request, most int64, count func([]byte) error) error {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		r.Body = http.NoBody
		return nil
	}

	if r.ContentLength > most {
		return tooLarge()
	}

	in := http.MaxBytesReader(w, r.Body, most)
	size := int64(buffered)
	if r.ContentLength > 0 {
		size = min(size, r.ContentLength)
	}

	first := bytes.NewBuffer(make([]byte, 0, min(size+bytes.MinRead, 4<<10)))
	n, err := io.CopyN(first, in, size)
	b := &body{Reader: first, Closer: in}
	if refused := count(first.Bytes()); refused != nil {
		return refused
	}

	switch {
	case errors.Is(err, io.EOF), err == nil && n == r.ContentLength:
		// The body is complete, whatever length the header has.
		b.whole.Store(true)
		b.text = first.Bytes()
		r.ContentLength = n
		r.TransferEncoding = nil
		if n == 0 {
			r.Body = http.NoBody
			return nil
		}
	case err != nil:
		return bodyProblem(err)
	default:
		b.Reader = io.MultiReader(first, countedReader{in, count})
	}

	r.Body = b
	return nil
}

// fault returns a problem if the client made the request fail: its body was too large, broken or late.
func (c *call) fault(err error) *problem {
	b, ok := c.r.Body.(*body)
	if !ok {
		return nil
	}

	if p := b.failed.Load(); p != nil {
		return p
	}
	if b.late.Load() {
		return tooSlow().Because(err)
	}

	return nil
}
