package cqrsflowtest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/producer"
)

// startWithin is how long a system may take to become ready on a busy machine.
const startWithin = 3 * time.Minute

// System is the system that a package's tests share.
type System struct {
	// App has all parts, and is running.
	App *cqrsflow.App
	// URL is the base URL of the HTTP API. Every request counts as one of the program itself, which may do everything.
	URL string

	server *httptest.Server
	dir    string
	stop   context.CancelFunc
	ended  chan error
}

// current is the system of this test binary.
var current struct {
	// able is true if Main runs the tests.
	able   bool
	parts  []cqrsflow.Part
	once   sync.Once
	system *System
	err    error
}

// Main runs the tests of a package and then stops the system that they have started. Call it from TestMain, with the
// parts that the program passes to cqrsflow.New or cqrsflow.Main.
func Main(m *testing.M, parts ...cqrsflow.Part) {
	current.able, current.parts = true, parts
	m.Run() // m keeps the exit code
	if current.system == nil {
		return
	}
	if err := current.system.close(); err != nil {
		fmt.Fprintln(os.Stderr, "cqrsflowtest:", err)
	}
}

// Start returns the system. The first call starts it. If it does not become ready, the test fails immediately.
func Start(t testing.TB) *System {
	t.Helper()
	if !current.able {
		t.Fatal("cqrsflowtest: the package needs func TestMain(m *testing.M) { cqrsflowtest.Main(m, parts...) }")
	}
	current.once.Do(func() { current.system, current.err = start(current.parts) })
	if current.err != nil {
		t.Fatal("cqrsflowtest: ", current.err)
	}
	return current.system
}

func start(parts []cqrsflow.Part) (*System, error) {
	for _, variable := range os.Environ() { // tests use the default settings, and never somebody's servers
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "CQRSFLOW_") {
			if err := os.Unsetenv(name); err != nil {
				return nil, err
			}
		}
	}
	dir, err := os.MkdirTemp("", "cqrsflowtest-*")
	if err != nil {
		return nil, err
	}
	const free = "127.0.0.1:0"
	app, err := cqrsflow.New(cqrsflow.Config{
		Settings: map[string]string{"data": dir, "ops.addr": free, "dev.kafka": free, "partitions": "2"},
		Authenticate: func(*http.Request) (principal.Principal, error) {
			return principal.Principal{Kind: principal.Service, ID: "app"}, nil
		},
		Logger: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})),
	}, parts...)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	ctx, stop := context.WithCancel(context.Background())
	s := &System{App: app, dir: dir, stop: stop, ended: make(chan error, 1)}
	s.server = httptest.NewServer(app)
	s.URL = s.server.URL
	ready, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	go func() {
		s.ended <- app.Run(ctx)
		cancel()
	}()
	if err := app.Ready(ready); err != nil {
		return nil, errors.Join(fmt.Errorf("the system did not become ready: %w", err), s.close())
	}
	return s, nil
}

// close ends the system and removes its data.
func (s *System) close() error {
	s.server.Close()
	s.stop()
	return errors.Join(<-s.ended, os.RemoveAll(s.dir))
}

// Client returns a client that sends commands to an aggregate type.
func Client[S proto.Message](t testing.TB, spec *decider.Aggregate[S]) *producer.Client[S] {
	t.Helper()
	c, err := cqrsflow.Client(Start(t).App, spec)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// Get sends a GET request for a path such as "/v1/tickets/t-1" to the API, and decodes the JSON answer. The answer
// includes everything up to the position after, which comes with a command's result; the zero position does not wait.
// Any status other than 200 fails the test.
func (s *System) Get(t testing.TB, path string, after event.Position, into any) {
	t.Helper()
	status, body := s.ask(t, path, after)
	if status != http.StatusOK {
		t.Fatalf("GET %s: %d\n%s", path, status, body)
	}
	if err := json.Unmarshal(body, into); err != nil {
		t.Fatalf("GET %s: %v in %s", path, err, body)
	}
}

const (
	// awaitWithin is how long Await waits, and lookEvery how often it looks.
	awaitWithin = time.Minute
	lookEvery   = 50 * time.Millisecond
)

// Await repeats a GET request, like Get, until done returns true for the answer, and returns that answer. Use it for the
// effects of reactors and deadlines, for which there is no position to wait for. It also repeats the request if the
// answer is 404. After a minute the test fails with the last answer.
func Await[T any](t testing.TB, path string, done func(T) bool) T {
	t.Helper()
	s := Start(t)
	late, look := time.After(awaitWithin), time.NewTicker(lookEvery)
	defer look.Stop()
	for {
		status, body := s.ask(t, path, event.Position{})
		var got T
		switch status {
		case http.StatusOK:
			if err := json.Unmarshal(body, &got); err != nil {
				t.Fatalf("GET %s: %v in %s", path, err, body)
			}
			if done(got) {
				return got
			}
		case http.StatusNotFound:
		default:
			t.Fatalf("GET %s: %d\n%s", path, status, body)
		}
		select {
		case <-late:
			t.Fatalf("GET %s: not the expected answer after %v: %s", path, awaitWithin, body)
		case <-look.C:
		}
	}
}

// ask sends a GET request and returns the answer's status and body.
func (s *System) ask(t testing.TB, path string, after event.Position) (int, []byte) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Prefer", "wait=30")
	if !after.IsZero() {
		r.Header.Set("Cqrs-After", after.String())
	}
	resp, err := s.server.Client().Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, body
}
