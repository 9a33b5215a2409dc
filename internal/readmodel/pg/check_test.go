package pg_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestAConnectionIsDirectIfNotificationsArrive(t *testing.T) {
	ctx := t.Context()
	url := pgtest.URL(t)
	other := connect(t, url)
	cfg, err := pgxpool.ParseConfig(url)
	require.NoError(t, err)
	cfg.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe // A pooler is then assumed.

	conn, err := pg.Database{PoolConfig: cfg}.ConnectDirectly(ctx, other)
	require.NoError(t, err)
	defer conn.Close(ctx)
	assert.False(t, pg.Pooled(conn))

	cfg.ConnConfig.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) {} // A pooler drops them.
	_, err = pg.Database{PoolConfig: cfg}.ConnectDirectly(ctx, other)
	assert.ErrorContains(t, err, "a pooler, too")
}
