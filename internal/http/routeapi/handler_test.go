package routeapi_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// newHandler returns the Handler of a public route that accepts the largest possible bodies.
func newHandler(handle func(http.ResponseWriter, *http.Request) error) *routeapi.Handler {
	route := routeapi.Route{Public: true, Timeout: time.Minute, MaxBody: 64 << 20, Handle: handle}
	cfg := routeapi.Config{
		Context: func(ctx context.Context, _ api.Trace) context.Context { return ctx },
		Observe: func(string, int, time.Duration) {},
	}
	return routeapi.New(route, cfg, slog.New(slog.DiscardHandler))
}

// serve returns the response to a request. If the request fails, the response has only the status of the problem.
func serve(handler *routeapi.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	if err := handler.Serve(&api.Call{Writer: w, Conn: w, Request: r}); err != nil {
		w.Code = api.ProblemOf(err).Status
	}

	return w
}

func TestContentTypeIsNotGuessed(t *testing.T) {
	for chosen, want := range map[string]string{"": "text/plain; charset=utf-8", "text/html": "text/html"} {
		t.Run(want, func(t *testing.T) {
			handler := newHandler(func(w http.ResponseWriter, _ *http.Request) error {
				if chosen != "" {
					w.Header().Set("Content-Type", chosen)
				}

				_, err := io.WriteString(w, "<script>alert(1)</script>")
				return err
			})
			response := serve(handler, httptest.NewRequest(http.MethodGet, "/", nil))
			if got := response.Header().Get("Content-Type"); got != want {
				t.Errorf("got the type %q, want %q", got, want)
			}
		})
	}
}

func TestTemporaryFilesOfAFormAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	file, _ := form.CreateFormFile("scan", "scan.pdf") // writes to a buffer cannot fail
	_, _ = io.WriteString(file, "more than one byte")
	_ = form.Close()
	request := httptest.NewRequest(http.MethodPost, "/", &body)
	request.Header.Set("Content-Type", form.FormDataContentType())

	handler := newHandler(func(_ http.ResponseWriter, r *http.Request) error { return r.ParseMultipartForm(1) })
	if got := serve(handler, request).Code; got != http.StatusOK {
		t.Fatalf("got %d, want 200", got)
	}

	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("got the files %v and the error %v, want neither", files, err)
	}
}

func TestLargeBodiesShareAMemoryLimit(t *testing.T) {
	const large = 100 << 10
	entered := make(chan struct{})
	release := make(chan struct{})
	handler := newHandler(func(w http.ResponseWriter, r *http.Request) error {
		if r.URL.Path == "/wait" {
			entered <- struct{}{}
			<-release
		}

		_, err := io.Copy(w, r.Body)
		return err
	})
	// A body of unknown length counts with the largest size.
	post := func(sender int, path string, size int) *httptest.ResponseRecorder {
		request := httptest.NewRequest(http.MethodPost, path, strings.NewReader(strings.Repeat("x", size)))
		request.ContentLength = -1
		request.RemoteAddr = fmt.Sprintf("192.0.2.%d:1", sender)
		return serve(handler, request)
	}

	var waiting sync.WaitGroup
	hold := func(sender int) {
		waiting.Go(func() { post(sender, "/wait", large) })
		<-entered
	}

	hold(1)
	hold(1)
	if got := post(1, "/", large).Code; got != http.StatusTooManyRequests {
		t.Errorf("a third large body of one sender: got %d, want 429", got)
	}

	hold(2)
	hold(3)
	if got := post(4, "/", large).Code; got != http.StatusServiceUnavailable {
		t.Errorf("a fifth large body: got %d, want 503", got)
	}

	if got := post(1, "/", 100).Code; got != http.StatusOK {
		t.Errorf("a small body: got %d, want 200", got)
	}

	close(release)
	waiting.Wait()
	poll.Until(t, "a large body arrives completely", func() bool {
		return post(1, "/", large).Body.Len() == large
	})
}

func TestOneCallerCannotHoldAllCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		handler := newHandler(func(_ http.ResponseWriter, r *http.Request) error {
			if r.URL.Path == "/wait" {
				<-release
			}

			return nil
		})
		get := func(user, tenant, path string) int {
			caller := principal.Principal{Kind: principal.User, ID: user, Tenant: tenant}
			ctx := principal.NewContext(t.Context(), caller)
			return serve(handler, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)).Code
		}

		for range 300 {
			go get("mallory", "acme", "/wait")
		}

		synctest.Wait()
		require.Equal(t, http.StatusOK, get("ada", "globex", "/"), "a user of another tenant")
		require.Equal(t, http.StatusOK, get("bob", "acme", "/"), "another user of the same tenant")
		require.Equal(t, http.StatusTooManyRequests, get("mallory", "acme", "/"), "the same user")
	})
}

func TestErrorsQuoteNoValues(t *testing.T) {
	_, parseErr := time.Parse(time.DateOnly, "Quirinal")
	for name, handle := range map[string]func(http.ResponseWriter, *http.Request) error{
		"error": func(http.ResponseWriter, *http.Request) error { return parseErr },
		"panic": func(http.ResponseWriter, *http.Request) error { panic(parseErr) },
	} {
		t.Run(name, func(t *testing.T) {
			err := newHandler(handle).Serve(&api.Call{Request: httptest.NewRequest(http.MethodGet, "/", nil)})
			require.ErrorContains(t, err, "parsing time")
			require.NotContains(t, err.Error(), "Quirinal")
		})
	}
}

func TestABrokenConnectionIsAnOutage(t *testing.T) {
	handler := newHandler(func(http.ResponseWriter, *http.Request) error { return &pgconn.PgError{Code: "57P01"} })
	require.Equal(t, http.StatusServiceUnavailable, serve(handler, httptest.NewRequest(http.MethodGet, "/", nil)).Code)
}

func TestAnUnfinishedRequestReportsItsRealDuration(t *testing.T) {
	for _, c := range []struct {
		timeout, stop time.Duration
		want          string
	}{
		{timeout: time.Hour, stop: time.Hour, want: "did not finish within 1m0s."},
		{timeout: 5 * time.Second, stop: time.Hour, want: "did not finish within 5s."},
		{timeout: time.Hour, stop: 8 * time.Second, want: "was interrupted after 8s."},
	} {
		synctest.Test(t, func(t *testing.T) {
			handler := newHandler(func(_ http.ResponseWriter, r *http.Request) error {
				<-r.Context().Done()
				return r.Context().Err()
			})
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			defer time.AfterFunc(c.stop, cancel).Stop()

			w := httptest.NewRecorder()
			request := httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
			err := handler.Serve(&api.Call{Writer: w, Conn: w, Request: request})

			require.Contains(t, api.ProblemOf(err).Detail, c.want)
		})
	}
}
