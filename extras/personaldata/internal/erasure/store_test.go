package erasure_test

import (
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

// The crash of one backend can lose commits, although the server keeps its start time.
func TestIdentityChangesWhenABackendCrashes(t *testing.T) {
	t.Parallel()
	url := pgtest.OwnServer(t)
	identify := func() string {
		pool, err := pgxpool.New(t.Context(), url)
		require.NoError(t, err)
		defer pool.Close()

		identity, err := erasure.Store{DB: pg.DB{Pool: pool}}.Identify(t.Context())
		require.NoError(t, err)
		return identity
	}

	before := identify()
	assert.Equal(t, before, identify())

	pgtest.Crash(t, url)
	assert.NotEqual(t, before, identify())
}
