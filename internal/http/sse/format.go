package sse

import (
	"bytes"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
)

// ContentType is that of a stream.
const ContentType = "text/event-stream"

// Problem is the type of the event that says why a stream ends. Its data is an RFC 9457 problem. It is not "error",
// which browsers dispatch for broken connections.
const Problem = "problem"

// Requested reports whether a request asks for a stream: it is a GET whose Accept prefers that to JSON, by weight or
// else by order.
func Requested(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}

	accept := strings.ToLower(strings.Join(r.Header["Accept"], ","))
	if !strings.Contains(accept, ContentType) {
		return false
	}

	best, most := "", 0.0
	for one := range strings.SplitSeq(accept, ",") {
		typ, params, _ := mime.ParseMediaType(one) // what cannot be parsed is neither
		weight, err := strconv.ParseFloat(params["q"], 64)
		if err != nil {
			weight = 1
		}
		if (typ == ContentType || typ == "application/json") && weight > most {
			best, most = typ, weight
		}
	}

	return best == ContentType
}

// Begin writes the header of a stream.
func Begin(w http.ResponseWriter) {
	h := w.Header()
	h.Set("Content-Type", ContentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx keeps messages until its buffer is full
	w.WriteHeader(http.StatusOK)
}

// Send writes an event of a type, or a plain message if that is empty. data must be one line.
func Send(w io.Writer, typ string, data []byte) error {
	text := make([]byte, 0, len(data)+32)
	if typ != "" {
		text = append(text, "event: "+typ+"\n"...)
	}

	_, err := w.Write(append(append(append(text, "data: "...), bytes.TrimSpace(data)...), "\n\n"...))
	return err
}

// Heartbeat writes a comment, which clients ignore. It keeps proxies from closing an idle stream, and lets [Streams]
// check the caller.
func Heartbeat(w io.Writer) error {
	_, err := io.WriteString(w, ":\n\n")
	return err
}
