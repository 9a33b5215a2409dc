package pg_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func connect(t *testing.T, url string) *pgx.Conn {
	t.Helper()
	conn, err := pg.Database{URL: url}.Connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.PgConn().Conn().Close() })
	return conn
}

func TestADatabaseWithoutUTF8IsAMistakeOfTheConfiguration(t *testing.T) {
	url := pgtest.URL(t)
	cfg, err := pg.Database{URL: url}.Config()
	require.NoError(t, err)

	cfg.ConnConfig.Database += "_ascii"
	pgtest.Exec(t, connect(t, url),
		"CREATE DATABASE "+cfg.ConnConfig.Database+" ENCODING 'SQL_ASCII' LOCALE_PROVIDER libc LOCALE 'C' "+
			"TEMPLATE template0")

	_, connectErr := pg.Database{PoolConfig: cfg}.Connect(t.Context())
	lockErr := pg.WithLock(t.Context(), cfg, "migration", func(pgx.Tx) error { return nil })
	for _, err := range []error{connectErr, lockErr} {
		assert.ErrorIs(t, err, event.ErrConfig)
		assert.NotErrorIs(t, err, event.ErrUnavailable, "a start would wait forever")
		assert.ErrorContains(t, err, "ENCODING 'UTF8' TEMPLATE template0")
	}
}

func TestConnectionsUseUTF8WhateverTheDefaultIs(t *testing.T) {
	url := pgtest.URL(t)
	admin := connect(t, url)
	pgtest.Exec(t, admin, "ALTER DATABASE "+admin.Config().Database+" SET client_encoding = 'LATIN1'")

	var length int
	require.NoError(t, connect(t, url).QueryRow(t.Context(), "SELECT length('é')").Scan(&length))
	assert.Equal(t, 1, length)
}
