// Package livetest is a client of live queries, for tests.
package livetest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// timeout limits the lifetime of a stream. Only a failing test reaches it.
const timeout = 2 * time.Minute

// Stream is the response to a request for server-sent events.
type Stream struct {
	*http.Response
	lines *bufio.Reader
}

// Dial sends the request, with headers such as "Name: value". The stream ends with ctx.
func Dial(ctx context.Context, url string, headers ...string) (*Stream, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	for _, h := range append(headers, "Accept: text/event-stream") {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}

	resp, err := http.DefaultClient.Do(r) //nolint:bodyclose // canceling ctx closes the body
	if err != nil {
		return nil, err
	}

	return &Stream{resp, bufio.NewReader(resp.Body)}, nil
}

// Open is like Dial, but the stream ends with the test. It fails the test unless the response has the given status.
func Open(t testing.TB, status int, url string, headers ...string) *Stream {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	s, err := Dial(ctx, url, headers...)
	if err != nil {
		t.Fatal(err)
	}

	if s.StatusCode != status {
		text, _ := s.lines.ReadString('\n')
		t.Fatalf("%s: %s, want %d: %s", url, s.Status, status, text)
	}

	return s
}

// Next returns the data of the next event. If the event has an explicit type, the type and a space precede the data. At
// the end of the stream, the error is io.EOF.
func (s *Stream) Next() (text string, err error) {
	for {
		line, err := s.lines.ReadString('\n')
		if err != nil {
			return "", err
		}

		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
		switch {
		case name == "event":
			text = value + " "
		case name == "data":
			text += value
		case line == "\n" && text != "":
			return text, nil
		}
	}
}

// Until skips events until one contains the wanted text, and returns that event.
func (s *Stream) Until(t testing.TB, want string) string {
	t.Helper()
	last := ""
	for {
		text, err := s.Next()
		if err != nil {
			t.Fatalf("no event has %s: %v, after %s", want, err, last)
		}

		last = text
		if strings.Contains(text, want) {
			return text
		}
	}
}

// Ends expects a problem event with the given code, followed by the end of the stream. If code is empty, it expects
// only the end.
func (s *Stream) Ends(t testing.TB, code string) {
	t.Helper()
	text, err := s.Next()
	if code != "" {
		if !strings.HasPrefix(text, "problem ") || !strings.Contains(text, fmt.Sprintf(`"code":%q`, code)) {
			t.Fatalf("want the problem %s, got %q, %v", code, text, err)
		}

		text, err = s.Next()
	}

	if !errors.Is(err, io.EOF) {
		t.Fatalf("want the end, got %q, %v", text, err)
	}
}
