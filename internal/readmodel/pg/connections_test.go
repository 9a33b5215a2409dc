package pg_test

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

func TestConnectionsToAFormerServerAreClosed(t *testing.T) {
	ctx := t.Context()
	database := pg.Database{URL: pgtest.URL(t), Connections: new(pg.Connections)}
	conn, err := database.Connect(ctx)
	require.NoError(t, err)
	defer conn.Close(ctx)

	var primary pg.ServerID
	cfg, err := pgconn.ParseConfig(database.URL)
	require.NoError(t, err)
	pg.RequirePrimary(cfg, func(_ *pgconn.PgConn, server pg.ServerID) error {
		primary = server
		return nil
	})
	probe, err := pgconn.ConnectConfig(ctx, cfg)
	require.NoError(t, err)
	require.NoError(t, probe.Close(ctx))

	database.Connections.Keep(primary)
	require.NoError(t, conn.Ping(ctx))

	require.Positive(t, database.Connections.Keep("another server"))
	require.Error(t, conn.Ping(ctx))
}

func TestRefusalEndsStatementsAndAttemptsToConnect(t *testing.T) {
	ctx := t.Context()
	database := pg.Database{URL: pgtest.URL(t), Connections: new(pg.Connections)}
	conn, err := database.Connect(ctx)
	require.NoError(t, err)
	defer conn.Close(ctx)
	waiting := conn.PgConn().Exec(ctx, "SELECT pg_sleep(3600)")

	cutOff := errors.New("cut off")
	database.Connections.Refuse(cutOff)
	require.Error(t, waiting.Close())
	_, err = database.Connect(ctx)
	require.ErrorIs(t, err, cutOff)

	database.Connections.Allow()
	second, err := database.Connect(ctx)
	require.NoError(t, err)
	require.NoError(t, second.Close(ctx))
}

func TestReadOnlyServerIsUsedOnlyIfThereIsNoOtherHost(t *testing.T) {
	ctx := t.Context()
	cfg, err := pgconn.ParseConfig(pgtest.URL(t))
	require.NoError(t, err)
	cfg.RuntimeParams["default_transaction_read_only"] = "on"

	single := cfg.Copy()
	pg.RequirePrimary(single, nil)
	conn, err := pgconn.ConnectConfig(ctx, single)
	require.NoError(t, err)
	require.NoError(t, conn.Close(ctx))

	cfg.Fallbacks = append(cfg.Fallbacks, &pgconn.FallbackConfig{Host: "127.0.0.1", Port: 1})
	pg.RequirePrimary(cfg, nil)
	_, err = pgconn.ConnectConfig(ctx, cfg)
	require.ErrorContains(t, err, "the server is read-only")
}
