//go:build integration || full

package random_test

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// database is the system's database, which its clients reach only through links. Its standby is an earlier copy of its
// files in the same server, so that a failover works in the same way on all platforms.
//
// The methods must not be called concurrently.
type database struct {
	name, standby string
	// server connects directly, to another database.
	server *pgx.ConnConfig
	links  []*link
}

func newDatabase(t *testing.T, serverURL, name string) *database {
	server, err := pgx.ParseConfig(serverURL)
	require.NoError(t, err)

	d := &database{name: name, standby: name + "_standby", server: server}
	require.NoError(t, d.replaceWithEmpty(t.Context()))
	t.Cleanup(func() { assert.NoError(t, d.execute(context.Background(), dropSQL(d.name), dropSQL(d.standby))) })
	return d
}

// newLink returns a link for one client, and the URL that leads through it.
func (d *database) newLink(t *testing.T) (*link, string) {
	network, address := pgconn.NetworkAddress(d.server.Host, d.server.Port)
	l := newLink(t, func(net.Conn) (net.Conn, error) { return net.Dial(network, address) })
	d.links = append(d.links, l)

	user := url.UserPassword(d.server.User, d.server.Password)
	through := url.URL{Scheme: "postgres", User: user, Host: l.addr(), Path: d.name, RawQuery: "sslmode=disable"}
	return l, through.String()
}

// copyToStandby also ends all sessions, because PostgreSQL copies only a database that is not in use.
func (d *database) copyToStandby(ctx context.Context) error {
	defer cut(d.links...)()

	// A session that is just beginning can escape the termination.
	return poll.Try(harness.Timeout, func() error {
		return d.execute(context.WithoutCancel(ctx),
			fmt.Sprintf(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '%s'`, d.name),
			fmt.Sprintf(`CREATE DATABASE %s TEMPLATE %s`, d.standby, d.name))
	})
}

// replaceWithStandby loses everything since copyToStandby.
func (d *database) replaceWithStandby(ctx context.Context) error {
	return d.replace(ctx, fmt.Sprintf(`ALTER DATABASE %s RENAME TO %s`, d.standby, d.name))
}

func (d *database) replaceWithEmpty(ctx context.Context) error {
	return d.replace(ctx, `CREATE DATABASE `+d.name)
}

func (d *database) replace(ctx context.Context, createSQL string) error {
	defer cut(d.links...)()
	return d.execute(ctx, dropSQL(d.name), createSQL)
}

func dropSQL(name string) string { return `DROP DATABASE IF EXISTS ` + name + ` WITH (FORCE)` }

func (d *database) execute(ctx context.Context, statements ...string) error {
	conn, err := pgx.ConnectConfig(ctx, d.server)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)

	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}

	return nil
}
