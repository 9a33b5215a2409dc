//go:build full

package robustness_test

import (
	"errors"
	"net/url"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// PostgreSQL accepts only one connection, and rejects further connections with too_many_connections, as can happen
// while pods are replaced. The role waits, and starts once more connections are allowed.
func TestNoConnectionLeft(t *testing.T) {
	s := harness.OnContainers(t)
	c, err := s.SQL(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close(t.Context())
	exec := func(sql string) {
		t.Helper()
		if _, err := c.Exec(t.Context(), sql); err != nil {
			t.Fatal(sql, err)
		}
	}
	exec("CREATE ROLE " + s.Prefix + " LOGIN PASSWORD 'p' CONNECTION LIMIT 1")
	exec("ALTER DATABASE " + s.Prefix + " OWNER TO " + s.Prefix)
	as, err := url.Parse(s.Postgres)
	if err != nil {
		t.Fatal(err)
	}

	as.User = url.UserPassword(s.Prefix, "p")
	role := s.Serve(t, "project", "--postgres-url", as.String(), "--start-wait", "10m")
	poll.Eventually(t, harness.Timeout, "it waits", func() error {
		if !strings.Contains(role.Stderr.String(), "53300") {
			return errors.New(role.Stderr.String())
		}

		return nil
	})
	exec("ALTER ROLE " + s.Prefix + " CONNECTION LIMIT 40")
	role.AwaitReady(t)
	role.Stop(t)
}
