package sse

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

const (
	// A client is dropped if sendBuffer is full, and it does not read a chunk within patience. That also limits
	// authenticating it.
	sendBuffer    = 64 << 10
	chunkSize     = 32 << 10
	clientTimeout = 5 * time.Second
	// maxSilence ends a stream whose handler does not even write heartbeats, such as a backend that is frozen.
	maxSilence = time.Minute
)

// stream is the ResponseWriter of a handler within Streams.Serve.
type stream struct {
	http.ResponseWriter
	tenant  string
	streams *Streams
	request Request
	caller  string
	server  *http.Server
	ctx     context.Context
	cancel  context.CancelFunc

	wroteHeader bool
	// silence is nil unless the response is a stream.
	silence *time.Timer
	// midMessage is set if the last write has not ended a message.
	midMessage bool
	// rejection is why the caller gets no more messages.
	rejection *httpproblem.Problem
}

func (s *stream) WriteHeader(status int) {
	begins := !s.wroteHeader && status == http.StatusOK &&
		strings.HasPrefix(s.Header().Get("Content-Type"), ContentType)
	s.wroteHeader = s.wroteHeader || status >= http.StatusOK
	if !begins {
		s.ResponseWriter.WriteHeader(status)
		return
	}

	s.silence = time.AfterFunc(maxSilence, s.cancel)
	if s.request.Began != nil {
		s.request.Began()
	}

	httpserver.LimitSendBuffer(s.request.Request, sendBuffer)
	if s.request.ProtoMajor == 1 {
		s.Header().Set("Connection", "close") // other responses should not get that buffer
	}

	s.ResponseWriter.WriteHeader(status)
	if s.send(nil) != nil {
		s.cancel()
	}
}

// Write passes a message on if the caller is still the same. A proxy may write parts of messages, or several at once.
func (s *stream) Write(b []byte) (n int, err error) {
	if !s.wroteHeader {
		s.WriteHeader(http.StatusOK)
	}
	if s.silence == nil {
		return s.ResponseWriter.Write(b)
	}

	s.silence.Reset(maxSilence)
	if !s.midMessage || bytes.ContainsAny(b, "\r\n") { // only the middle of a line needs no check of its own
		err = s.reauthenticate()
	}

	for part := range slices.Chunk(b, chunkSize) {
		if err = cmp.Or(err, s.ctx.Err()); err == nil {
			s.midMessage = !bytes.HasSuffix(part, []byte("\n\n")) && !bytes.HasSuffix(part, []byte("\r\n\r\n"))
			err = s.send(part)
		}
	}

	if err != nil {
		s.cancel()
		return 0, err
	}

	return len(b), nil
}

// Flush does nothing, because every write of a stream is flushed.
func (*stream) Flush() {}

// send writes and flushes. Its deadline replaces the server's, which is for whole responses; where there are none, the
// errors do not matter.
func (s *stream) send(b []byte) error {
	conn := http.NewResponseController(s.ResponseWriter)
	_ = conn.SetWriteDeadline(time.Now().Add(clientTimeout))
	_, err := s.ResponseWriter.Write(b)
	if err == nil {
		err = conn.Flush()
	}
	if err == nil {
		_ = conn.SetWriteDeadline(time.Time{}) // in HTTP/2, it would end an idle stream, too
	}

	return err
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
	switch now, err := s.request.Authenticate(ctx); {
	case s.ctx.Err() != nil:
		return s.ctx.Err()
	case errors.Is(err, event.ErrUnavailable) || ctx.Err() != nil:
		s.rejection = httpproblem.Unavailable("The caller cannot be authenticated at present.")
	case err != nil || !samePrincipal(now, s.request.Caller):
		s.rejection = httpproblem.Unauthenticated()
		s.rejection.Detail = "The token or the session has ended, or the caller's roles have changed."
	default:
		return nil
	}

	return s.rejection
}

func samePrincipal(a, b principal.Principal) bool {
	return a.Kind == b.Kind && a.ID == b.ID && a.Session == b.Session && a.Tenant == b.Tenant &&
		slices.Equal(slices.Sorted(slices.Values(a.Roles)), slices.Sorted(slices.Values(b.Roles)))
}

// finish follows the handler's last write. It tells the caller why they were refused, unless that would complete half a
// message.
func (s *stream) finish() {
	if s.silence == nil {
		return
	}

	s.silence.Stop()
	// also for what the server writes at the end
	_ = http.NewResponseController(s.ResponseWriter).SetWriteDeadline(time.Now().Add(clientTimeout))
	if p := s.rejection; p != nil && !s.midMessage {
		p.Instance = s.request.URL.EscapedPath()
		p.TraceID = s.request.TraceID
		text, _ := json.Marshal(p)                // it has only texts and numbers
		_ = Send(s.ResponseWriter, Problem, text) // fails only if the caller has gone
	}
}
