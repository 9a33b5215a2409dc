package sse

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

const (
	// A client is dropped if its send buffer is full and it does not read one chunk within clientTimeout. The same
	// timeout limits each reauthentication.
	sendBuffer    = 64 << 10
	chunkSize     = 32 << 10
	clientTimeout = 5 * time.Second
	// maxSilence ends a stream whose handler does not even write heartbeats, such as a backend that is frozen.
	maxSilence = time.Minute
)

// stream is the ResponseWriter of a handler within Streams.Serve.
type stream struct {
	http.ResponseWriter
	// tenant and caller are the keys under which the stream counts against the limits.
	tenant string
	caller string
	// isAnonymous is set if the stream counts against the limit of all anonymous callers.
	isAnonymous bool
	streams     *Streams
	request     Request
	// server is the server that received the request. It is nil if the request did not come through an http.Server.
	server *http.Server
	// ctx is the handler's context. cancel ends it, and thereby the stream.
	ctx    context.Context
	cancel context.CancelFunc

	wroteHeader bool
	// silence ends the stream after maxSilence without a write. It is nil unless the response is a stream.
	silence *time.Timer
	// midMessage is set if the last write did not end a message.
	midMessage bool
	// rejection is the reason why the caller gets no more messages.
	rejection *api.Problem
}

// WriteHeader begins the stream if the response is a 200 with the content type of a stream. Any other response is
// passed on unchanged.
func (s *stream) WriteHeader(status int) {
	beginsStream := !s.wroteHeader && status == http.StatusOK &&
		strings.HasPrefix(s.Header().Get("Content-Type"), api.EventsContentType)
	s.wroteHeader = s.wroteHeader || status >= http.StatusOK
	if !beginsStream {
		s.ResponseWriter.WriteHeader(status)
		return
	}

	s.silence = time.AfterFunc(maxSilence, s.cancel)
	if s.request.Began != nil {
		s.request.Began()
	}

	httpserver.LimitSendBuffer(s.request.Request, sendBuffer)
	if s.request.ProtoMajor == 1 {
		s.Header().Set("Connection", "close") // later responses must not inherit the small send buffer
	}

	s.ResponseWriter.WriteHeader(status)
	if s.send(nil) != nil { // flushes the header
		s.cancel()
	}
}

// Write passes a message on if the caller's credentials are still valid. A proxy may write a part of a message, or
// several messages at once.
func (s *stream) Write(b []byte) (int, error) {
	if !s.wroteHeader {
		s.WriteHeader(http.StatusOK)
	}
	if s.silence == nil {
		return s.ResponseWriter.Write(b)
	}

	s.silence.Reset(maxSilence)
	if err := s.checkAndSend(b); err != nil {
		s.cancel()
		return 0, err
	}

	return len(b), nil
}

// checkAndSend authenticates the caller again, and then sends b in chunks.
func (s *stream) checkAndSend(b []byte) error {
	// The check is skipped only if the write merely continues a line, because such a write cannot begin a new message.
	if !s.midMessage || bytes.ContainsAny(b, "\r\n") {
		if err := s.reauthenticate(); err != nil {
			return err
		}
	}

	for chunk := range slices.Chunk(b, chunkSize) {
		if err := s.ctx.Err(); err != nil {
			return err
		}

		s.midMessage = !bytes.HasSuffix(chunk, []byte("\n\n")) && !bytes.HasSuffix(chunk, []byte("\r\n\r\n"))
		if err := s.send(chunk); err != nil {
			return err
		}
	}

	return nil
}

// Flush does nothing, because every write of a stream is flushed.
func (*stream) Flush() {}

// send writes b and flushes it. Its deadline replaces the server's deadline, which is meant for whole responses. Errors
// from setting a deadline are ignored, because a writer that does not support deadlines has none to replace.
func (s *stream) send(b []byte) error {
	conn := http.NewResponseController(s.ResponseWriter)
	_ = conn.SetWriteDeadline(time.Now().Add(clientTimeout))
	if _, err := s.ResponseWriter.Write(b); err != nil {
		return err
	}

	if err := conn.Flush(); err != nil {
		return err
	}

	_ = conn.SetWriteDeadline(time.Time{}) // in HTTP/2, the deadline would also end an idle stream
	return nil
}

// reauthenticate returns an error unless the request's credentials still identify the same caller, with the same roles
// and tenant.
func (s *stream) reauthenticate() error {
	if s.request.Authenticate == nil {
		return nil
	}

	select {
	case s.streams.checks <- struct{}{}:
		defer func() { <-s.streams.checks }()
	case <-s.ctx.Done():
		return s.ctx.Err()
	}

	ctx, cancel := context.WithTimeout(s.ctx, clientTimeout)
	defer cancel()
	current, err := s.request.Authenticate(ctx)
	switch {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case errors.Is(err, event.ErrUnavailable) || ctx.Err() != nil:
		s.rejection = api.Unavailable("The caller cannot be authenticated at present.")
	case err != nil || !samePrincipal(current, s.request.Caller):
		s.rejection = api.Unauthenticated(nil)
		s.rejection.Detail = "The token or the session has ended, or the caller's roles have changed."
	default:
		return nil
	}

	return s.rejection
}

// samePrincipal reports whether two principals are equal. The order of their roles does not matter.
func samePrincipal(a, b principal.Principal) bool {
	return a.Kind == b.Kind && a.ID == b.ID && a.Session == b.Session && a.Tenant == b.Tenant &&
		slices.Equal(slices.Sorted(slices.Values(a.Roles)), slices.Sorted(slices.Values(b.Roles)))
}

// finish runs after the handler's last write. If the caller was rejected, finish sends the reason. It sends nothing in
// the middle of a message, because the client would then take the incomplete message for a complete one.
func (s *stream) finish() {
	if s.silence == nil {
		return
	}

	s.silence.Stop()
	// This deadline also covers the data that the server writes at the end of the response.
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Now().Add(clientTimeout))
	problem := s.rejection
	if problem == nil || s.midMessage {
		return
	}

	problem.Instance = s.request.URL.EscapedPath()
	problem.TraceID = s.request.TraceID
	text, _ := json.Marshal(problem)          // cannot fail: a problem contains only strings and numbers
	_ = Send(s.ResponseWriter, Problem, text) // fails only if the client has disconnected
}
