//go:build full

package robustness_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The database is replaced by an empty one, and all search indexes are deleted, while events are being processed. The
// roles rebuild everything from the log without a restart. The test then repeats this while the system is idle, so the
// roles must detect the loss without a new event.
func TestStoresDeletedUnderRoles(t *testing.T) {
	b := newLoadedSystem(t, 3000, 100)
	pids := map[string]int{}
	for name, p := range b.roles {
		pids[name] = p.PID()
	}

	b.begin()
	poll.Eventually(t, 2*harness.Timeout, "there is something to lose", func() error {
		n, err := b.progress.Orders(t.Context())
		if found, serr := b.progress.Search(t.Context()); err == nil && serr == nil &&
			min(n, found) < b.orderEvents()/4 {
			err = fmt.Errorf("%d and %d of %d events", n, found, b.orderEvents())
		}

		return err
	})
	deleteDatabase(t, b.System)
	deleteIndexes(t, b.System)
	b.resumeReactor(t)
	b.finish()
	t.Log("deleted under load: everything was rebuilt")

	deleteDatabase(t, b.System)
	deleteIndexes(t, b.System)
	b.resumeReactor(t)
	b.compare()
	for name, p := range b.roles {
		if !p.Running() || p.PID() != pids[name] {
			t.Errorf("%s has ended", name)
		}

		p.AwaitReady(t)
		p.Stop(t)
	}
}

// deleteDatabase replaces the database with an empty one of the same name.
func deleteDatabase(t *testing.T, s *harness.System) {
	t.Helper()
	ctx := t.Context()
	c, err := pgx.Connect(ctx, s.Servers.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(context.WithoutCancel(ctx)) }()
	for _, sql := range []string{"DROP DATABASE " + s.Prefix + " WITH (FORCE)", "CREATE DATABASE " + s.Prefix} {
		if _, err := c.Exec(ctx, sql); err != nil {
			t.Fatal(sql, err)
		}
	}

	if s.Servers.Pooled {
		harness.Exec(t, s.Servers.Postgres, "GRANT CREATE ON DATABASE "+s.Prefix+" TO "+s.Prefix+"_guest")
	}
}

// deleteIndexes deletes the search indexes of all versions.
func deleteIndexes(t *testing.T, s *harness.System) {
	t.Helper()
	request := func(method, path string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, s.Servers.Elasticsearch+path, nil)
		if err != nil {
			t.Fatal(err)
		}

		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s %s %v", method, path, response.Status, body, err)
		}

		return string(body)
	}
	indexes := strings.Fields(request(http.MethodGet, "/_cat/indices/"+s.Prefix+"-*?h=index"))
	if len(indexes) == 0 {
		t.Fatal("there are no indexes")
	}

	request(http.MethodDelete, "/"+strings.Join(indexes, ","))
}

// resumeReactor waits until the loss of the database has paused the reactor, and confirms that it may continue.
func (b *loadedSystem) resumeReactor(t *testing.T) {
	states := consumerstate.New(b.Kafka(t), nil, b.Prefix)
	poll.Within(t, harness.Timeout, "the loss has paused the reactor", func() bool {
		state, err := states.Read(t.Context())
		return err == nil && state.Pauses["purchases"].Automatic
	})
	b.ResumeAfterLoss(t)
}
