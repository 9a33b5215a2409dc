package pg_test

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// A restore of a backup can replace the database while its server keeps running.
func TestIncarnationChangesWhenTheDatabaseIsReplaced(t *testing.T) {
	t.Parallel()
	cfg, err := pgx.ParseConfig(pgtest.URL(t))
	require.NoError(t, err)
	readIncarnation := func() string {
		conn, err := pgx.ConnectConfig(t.Context(), cfg)
		require.NoError(t, err)
		defer func() { assert.NoError(t, conn.Close(t.Context())) }()

		incarnation, err := pg.Incarnation(t.Context(), conn)
		require.NoError(t, err)
		return incarnation
	}

	before := readIncarnation()
	assert.Equal(t, before, readIncarnation())

	admin, err := pgx.Connect(t.Context(), pgtest.URL(t))
	require.NoError(t, err)
	defer func() { assert.NoError(t, admin.Close(t.Context())) }()
	name := pgx.Identifier{cfg.Database}.Sanitize()
	_, err = admin.Exec(t.Context(), "DROP DATABASE "+name+" WITH (FORCE)")
	require.NoError(t, err)
	_, err = admin.Exec(t.Context(), "CREATE DATABASE "+name)
	require.NoError(t, err)

	assert.NotEqual(t, before, readIncarnation())
}
