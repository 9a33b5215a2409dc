//go:build integration || full

package identity

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/user"
	"github.com/cqrsflow/cqrsflow/auth/accounts/internal/mail"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// While the mail server is stuck, the permitted number of mails waits. These mails do not delay the background tasks of
// logins.
func TestWaitingMailsDoNotBlockLogins(t *testing.T) {
	const most = 3
	s := &Service{
		cfg:             Config{Logger: slog.New(slog.NewTextHandler(io.Discard, nil)), OnMail: func(string) {}},
		backgroundSlots: make(taskSlots, most),
		mailSlots:       make(taskSlots, most),
	}
	unblock := make(chan struct{})
	for range most {
		s.sendMailLater("mail", func(context.Context) (mail.Message, error) {
			<-unblock
			return mail.Message{}, errors.New("no")
		})
	}

	done := make(chan struct{})
	go s.runLater("remember a device", func(context.Context) error {
		close(done)
		return nil
	})
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		t.Error("a login waited for mails")
	}

	close(unblock)
	s.Wait()
}

// A caller's trace ID is used if it is valid according to W3C.
func TestTraceOfTheCaller(t *testing.T) {
	s := &Service{cfg: Config{Timeout: time.Second}}
	for id, taken := range map[string]bool{"4bf92f3577b34da6a3ce929d0e0e4736": true, strings.Repeat("0", 32): false} {
		w := httptest.NewRecorder()
		r := httptest.NewRequest(http.MethodGet, "/v1/me", nil)
		r.Header.Set("Traceparent", "00-"+id+"-00f067aa0ba902b7-00")
		s.serveRoute(w, r, &route{Permission: api.Public, handle: func(*Service, *call) error { return nil }})
		if got := w.Header().Get("Cqrs-Trace-Id"); (got == id) != taken || len(got) != 32 {
			t.Errorf("%s became %s", id, got)
		}
	}
}

// While the mail server does not respond, requests do not wait for it. Excess mails are dropped, and this is logged.
func TestMailsAreDroppedWhereTooManyWait(t *testing.T) {
	var log bytes.Buffer
	var results []string
	s := &Service{
		cfg: Config{
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
			OnMail: func(result string) { results = append(results, result) },
		},
		backgroundSlots: make(taskSlots, 1),
		mailSlots:       make(taskSlots, 1),
	}
	unblock := make(chan struct{})
	s.sendMailLater("mail", func(context.Context) (mail.Message, error) {
		<-unblock
		return mail.Message{}, nil
	})
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.sendMailLater("mail too many", func(context.Context) (mail.Message, error) {
			t.Error("the mail was written")
			return mail.Message{}, nil
		})
	}()
	select {
	case <-done:
		if !strings.Contains(log.String(), "mail too many") {
			t.Errorf("the log contains %q", log.String())
		}
		if len(results) != 1 || results[0] != mailFailed {
			t.Errorf("got the results %v, want one failure", results)
		}
	case <-time.After(20 * time.Second):
		t.Error("a request waited for the mail server")
	}

	close(unblock)
	s.Wait()
}

// A recipient is forgotten after the interval, or earlier if there are too many.
func TestMailLimiterIsBounded(t *testing.T) {
	var r mailLimiter
	now := time.Now()
	for i := range maxTrackedMailboxes + 10 {
		if !r.allow(strconv.Itoa(i), now) {
			t.Fatalf("%d is not new", i)
		}
	}

	last := strconv.Itoa(maxTrackedMailboxes + 9)
	if len(r.sent) != maxTrackedMailboxes || r.allow(last, now.Add(user.MailInterval-1)) {
		t.Errorf("%d are remembered, want %d, including the last", len(r.sent), maxTrackedMailboxes)
	}
	if !r.allow("another", now.Add(user.MailPeriod)) || len(r.sent) != 1 {
		t.Errorf("%d are remembered after the interval", len(r.sent))
	}
}

func TestAFailedMailDoesNotResetTheLimitOfItsMailbox(t *testing.T) {
	var r mailLimiter
	now := time.Now()
	allowed := 0
	for i := range 10 {
		if r.allow("ada+"+strconv.Itoa(i)+"@example.org", now) {
			allowed++
		}

		r.allow("ada+fails@example.org", now)
		r.forget("ada+fails@example.org")
	}

	if allowed != user.MaxMailsPerPeriod {
		t.Errorf("%d mails were allowed, want %d", allowed, user.MaxMailsPerPeriod)
	}
}
