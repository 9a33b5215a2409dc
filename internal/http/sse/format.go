package sse

import (
	"bytes"
	"io"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Problem is the type of the event that explains why a stream ends. Its data is an RFC 9457 problem. The type is not
// "error", which browsers dispatch for broken connections.
const Problem = "problem"

// Begin writes the header of a stream.
func Begin(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", api.EventsContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx keeps messages until its buffer is full
	w.WriteHeader(http.StatusOK)
}

// Send writes an event of the given type, or a plain message if typ is empty. data must be one line.
func Send(w io.Writer, typ string, data []byte) error {
	const framingBytes = 32 // room for the field names, the type and the line breaks
	text := make([]byte, 0, len(data)+framingBytes)
	if typ != "" {
		text = append(text, "event: "+typ+"\n"...)
	}

	text = append(text, "data: "...)
	text = append(text, bytes.TrimSpace(data)...)
	text = append(text, "\n\n"...)
	_, err := w.Write(text)
	return err
}

// Heartbeat writes a comment, which clients ignore. It keeps proxies from closing an idle stream, and lets [Streams]
// check the caller.
func Heartbeat(w io.Writer) error {
	_, err := io.WriteString(w, ":\n\n")
	return err
}
