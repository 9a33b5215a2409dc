package api

import (
	"bytes"
	"net/http"
)

// ResponseBuffer stores a response in memory. The zero value is ready to use.
type ResponseBuffer struct {
	// Status is 0 until the handler has set it, or has begun the body.
	Status int
	Body   bytes.Buffer

	header http.Header
}

// Header returns the header of the response.
func (b *ResponseBuffer) Header() http.Header {
	if b.header == nil {
		b.header = http.Header{}
	}

	return b.header
}

// WriteHeader stores the first status that is not informational (1xx).
func (b *ResponseBuffer) WriteHeader(status int) {
	if b.Status == 0 && status >= http.StatusOK {
		b.Status = status
	}
}

// Write appends data to the body.
func (b *ResponseBuffer) Write(data []byte) (int, error) {
	b.WriteHeader(http.StatusOK)
	return b.Body.Write(data)
}

// ResponseRecorder passes a response on, and records its status and size.
type ResponseRecorder struct {
	http.ResponseWriter
	// Filter may change the header before it is sent. Optional.
	Filter func(http.Header)

	Status int   // 0 until the header has been written
	Bytes  int64 // the size of the body so far
}

// WriteHeader records the first status that is not informational (1xx).
func (r *ResponseRecorder) WriteHeader(status int) {
	if r.Status == 0 && status >= http.StatusOK {
		r.Status = status
		if r.Filter != nil {
			r.Filter(r.Header())
		}
	}

	r.ResponseWriter.WriteHeader(status)
}

// Write counts the bytes that it passes on.
func (r *ResponseRecorder) Write(data []byte) (int, error) {
	if r.Status == 0 {
		r.WriteHeader(http.StatusOK)
	}

	n, err := r.ResponseWriter.Write(data)
	r.Bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController reach the connection.
func (r *ResponseRecorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
