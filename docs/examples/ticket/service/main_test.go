package main

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
)

// The program runs as it is, and ends with Ctrl-C.
func TestMainProgram(t *testing.T) {
	t.Setenv("CQRSFLOW_DATA", t.TempDir())
	t.Setenv("CQRSFLOW_OPS_ADDR", "127.0.0.1:0")
	t.Setenv("CQRSFLOW_DEV_KAFKA", "127.0.0.1:0")
	ended := make(chan struct{})
	go func() { main(); close(ended) }()
	user := "ada"
	ask := func(method, path string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://localhost:8000"+path, nil)
		if err != nil {
			t.Fatal(err)
		}

		r.SetBasicAuth(user, "")
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			return err.Error() // it is still starting
		}
		defer answer.Body.Close()
		body, err := io.ReadAll(answer.Body)
		if err != nil {
			t.Fatal(err)
		}

		return string(body)
	}
	until := time.Now().Add(time.Minute)
	await := func(method, path, want string) {
		t.Helper()
		for got := ""; !strings.Contains(got, want); got = ask(method, path) {
			if time.Now().After(until) {
				t.Fatal(got)
			}

			time.Sleep(10 * time.Millisecond)
		}
	}
	await(http.MethodGet, "/v1/tickets", `"items":[]`)
	await(http.MethodPost, "/complaints/t-1?about=The+printer+is+on+fire", "We look into it: The printer is on fire\n")
	await(http.MethodGet, "/v1/tickets?q=print&facets=customer", `"id":"t-1"`)
	await(http.MethodGet, "/v1/tickets/t-1/events", `"principal":"user:ada"`)
	user = "eve"
	await(http.MethodGet, "/v1/tickets", `"items":[]`)
	await(http.MethodGet, "/v1/tickets/t-1", `"code":"not_found"`)
	await(http.MethodPost, "/v1/tickets/t-1/close", `"code":"permission_denied"`)
	await(http.MethodPost, "/v1/pipeline/tickets/rebuild", `"code":"permission_denied"`)
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Signal(os.Interrupt)
	}
	if err != nil {
		t.Fatal(err)
	}

	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("it does not end")
	}
}
