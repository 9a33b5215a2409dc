package httpapi_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	"github.com/cqrsflow/cqrsflow/query"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
)

// counter is a read model with one number, and a query of it. It permits everything until it is forbidden.
type counter struct {
	access.Policies
	fixture   *apitest.Fixture
	forbidden atomic.Bool
	// takes is how long a query reads. runs counts them, and busiest is the most that were reading at once.
	takes time.Duration

	mu                            sync.Mutex
	value, runs, reading, busiest int
	moved                         chan struct{}
}

func newCounter(t *testing.T, takes time.Duration, changes ...func(*apitest.Setup)) *counter {
	m := &counter{takes: takes, moved: make(chan struct{})}
	o := queryserver.OperationOf(query.Spec[int]{Path: "/v1/counter", Model: "counter"})
	m.fixture = apitest.New(t, func(c *apitest.Setup) {
		c.Logger = slog.New(slog.DiscardHandler)
		c.Authenticate = apitest.ByName
		c.Access = m
		c.Progress["counter"] = m
		c.LiveRuns = 2
		c.Watch = m.watch
		c.Streams = sse.New(sse.Config{})
		c.CustomQueries = []queryserver.CustomQuery{
			{Operation: o, Action: "counter.read", Reads: readstore.Model{Name: "counter"}, Handle: m.read},
		}
		for _, change := range changes {
			change(c)
		}
	})
	t.Cleanup(func() { <-time.After(time.Minute) }) // the bubble's clock must let everything end
	return m
}

func (m *counter) Scope(principal.Principal, string) policy.Scope {
	if m.forbidden.Load() {
		return policy.Scope{}
	}

	return policy.All()
}

func (*counter) DeniedBy(principal.Principal, string) string { return "" }

func (*counter) Wait(context.Context, []event.Position) ([]event.Position, error) { return nil, nil }

func (m *counter) watch(readstore.Model) ([]event.Position, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return nil, m.moved
}

func (m *counter) read(context.Context, sqlviews.Caller, *query.Request) (any, error) {
	m.mu.Lock()
	value := m.value
	m.runs++
	m.reading++
	m.busiest = max(m.busiest, m.reading)
	m.mu.Unlock()
	<-time.After(m.takes)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reading--
	return value, nil
}

// set moves the read model, lets some time pass, and returns how many queries were run meanwhile.
func (m *counter) set(value int, then time.Duration) (runs int) {
	m.mu.Lock()
	m.value, m.runs = value, 0
	close(m.moved)
	m.moved = make(chan struct{})
	m.mu.Unlock()
	<-time.After(then)
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.runs
}

// change changes the read model without moving it.
func (m *counter) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// screen is a client. Its header and status can be read once something has been written.
type screen struct {
	*httptest.ResponseRecorder
	mu sync.Mutex
}

func (s *screen) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ResponseRecorder.Write(b)
}

// text returns what has been written since the last call.
func (s *screen) text() string {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.Body.Reset()
	return s.Body.String()
}

func (m *counter) open(t *testing.T, who string) *screen {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/counter", nil)
	w := &screen{ResponseRecorder: httptest.NewRecorder()}
	r.Header = http.Header{"Accept": {"text/event-stream"}, "Authorization": {"Bearer " + who}, "If-None-Match": {"*"}}
	go m.fixture.API.ServeHTTP(w, r)
	return w
}

// messages returns what has been written since the last call, without heartbeats.
func messages(w *screen) string {
	return strings.NewReplacer(":\n\n", "", "data: ", "", "\n\n", ";").Replace(w.text())
}

func TestALiveQuerySendsWhatHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, 10*time.Millisecond)
		w := m.open(t, "ada")
		synctest.Wait()
		m.set(1, time.Second)
		if messages(w) != "0;1;" || w.Header().Get("ETag") != "" {
			t.Fatalf("a change during the first run is lost: %v", w.Header())
		}

		if runs := m.set(1, reads.LiveRefresh-time.Second); runs != 1 || w.text() != strings.Repeat(":\n\n", 5) {
			t.Errorf("the same result, and then nothing: %d runs, or more than heartbeats", runs)
		}

		runs := 0
		for n := range 100 {
			runs += m.set(100+n, 10*time.Millisecond)
		}

		<-time.After(time.Second)
		if runs > 5 || !strings.HasSuffix(messages(w), ";199;") {
			t.Errorf("100 changes in a second: %d runs", runs)
		}

		m.change(func() { m.value = 7 }) // as by a rebuild
		<-time.After(reads.LiveRefresh)
		if messages(w) != "7;" {
			t.Error("a change without a move is lost")
		}

		m.forbidden.Store(true)
		m.set(8, time.Second)
		if got := messages(w); !strings.HasPrefix(got, "event: problem\n") ||
			!strings.Contains(got, api.CodeDenied) ||
			m.fixture.Config.Streams.Len() != 0 {
			t.Errorf("once it is forbidden: %s", got)
		}

		if w := m.open(t, "ada"); !strings.Contains(messages(w), api.CodeDenied) || w.Code != 403 {
			t.Errorf("a new one: %d", w.Code)
		}
	})
}

func TestLiveQueriesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, 10*time.Millisecond)
		var all []*screen
		for n := range 200 {
			all = append(all, m.open(t, fmt.Sprint("user-", n/33)))
		}

		m.set(1, 5*time.Second)
		m.change(func() { m.busiest = 0 })
		runs := m.set(2, time.Second)
		m.change(func() {
			if m.busiest != 2 || runs > 102 {
				t.Errorf("%d runs in a second, %d at once; want two at once, half of the time", runs, m.busiest)
			}
		})
		m.set(3, 5*time.Second)
		rejected := 0
		for _, w := range all {
			got := messages(w)
			if w.Code == 429 && w.Header().Get("Retry-After") != "" {
				rejected++
			} else if !strings.HasSuffix(got, ";3;") {
				t.Errorf("it lacks the last change: %s", got)
			}
		}

		if rejected != 6 {
			t.Errorf("%d were rejected, want the 33rd of each user", rejected)
		}
	})
}

// One caller's queries wait for minutes, with heartbeats. That of another one does not.
func TestACallerCannotTakeAllTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, 10*time.Second)
		for range 32 {
			m.open(t, "greedy")
		}

		w := m.open(t, "ada")
		m.set(0, 30*time.Second)
		m.set(1, 25*time.Second)
		if got := messages(w); got != "0;1;" {
			t.Errorf("the other caller has %s", got)
		}

		m.set(2, 3*time.Minute)
		if m.fixture.Config.Streams.Len() != 33 {
			t.Errorf("only %d are open", m.fixture.Config.Streams.Len())
		}
	})
}

func TestWhatCannotBeLive(t *testing.T) {
	f := apitest.New(t, func(c *apitest.Setup) { c.Watch = new(counter).watch })
	for path, status := range map[string]int{
		"/v1/principal":          406,
		"/v1/orders/o-1/preview": 406,
		"/v1/orders/none":        404,
		"/v1/orders?colour=red":  400,
	} {
		f.Do(http.MethodGet, path, "", "Accept", "text/event-stream").Want(status).Problem()
	}
}

func TestACallerGetsAQuarterOfTheConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newCounter(t, time.Second, withSixteenConnections)
		for range 32 {
			m.open(t, "greedy")
		}

		m.open(t, "ada")
		synctest.Wait()
		m.change(func() {
			if m.reading != 5 {
				t.Errorf("%d queries are reading, want 4 of one caller and 1 of the other", m.reading)
			}
		})
	})
}

func withSixteenConnections(c *apitest.Setup) { c.Connections = 16 }

// query runs the counter's query without HTTP.
func (m *counter) query(ctx context.Context, after ...event.Position) error {
	custom, err := m.fixture.Config.Reads.FindCustomQuery("/v1/counter")
	if err != nil {
		return err
	}

	_, err = m.fixture.Config.Reads.RunCustomQuery(ctx, reads.Request{After: after}, custom, reads.Arguments{})
	return err
}
