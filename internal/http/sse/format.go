package sse

import (
	"bytes"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
)

// ContentType is the content type of a stream.
const ContentType = "text/event-stream"

// Problem is the type of the event that explains why a stream ends. Its data is an RFC 9457 problem. The type is not
// "error", which browsers dispatch for broken connections.
const Problem = "problem"

// Requested reports whether a request is for a stream. Such a request is a GET whose Accept header prefers ContentType
// to JSON, because ContentType has a higher weight (q), or has the same weight and comes first.
func Requested(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}

	accept := strings.ToLower(strings.Join(r.Header["Accept"], ","))
	if !strings.Contains(accept, ContentType) {
		return false
	}

	best := ""
	bestWeight := 0.0
	for item := range strings.SplitSeq(accept, ",") {
		typ, params, _ := mime.ParseMediaType(item) // an invalid item matches neither type
		weight, err := strconv.ParseFloat(params["q"], 64)
		if err != nil {
			weight = 1
		}

		if (typ == ContentType || typ == "application/json") && weight > bestWeight {
			best = typ
			bestWeight = weight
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
