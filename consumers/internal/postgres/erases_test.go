//go:build integration || full

package postgres_test

import (
	"context"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestTablesThatHaveMissedErasuresMustBeRebuilt(t *testing.T) {
	t.Parallel()
	spec := projection.Spec{
		Name:          "names",
		SchemaVersion: 1,
		Migrations: fstest.MapFS{
			"00001_names.sql": {Data: []byte("-- +goose Up\nCREATE TABLE names (tenant text NOT NULL);")},
		},
		Apply: func(context.Context, pgx.Tx, *projection.Batch) error { return nil },
	}
	migrate := func(url string) error {
		return postgres.Migrate(t.Context(), postgres.Config{URL: url}, tenancy.Model(custom.FromSpec(spec)))
	}

	existing := pgtest.URL(t)
	require.NoError(t, migrate(existing))

	spec.On = []projection.Handler{projection.On(func(*pgx.Batch, *event.Recorded, *decider.Forgotten) {})}
	require.ErrorContains(t, migrate(existing), "raise its SchemaVersion")

	fresh := pgtest.URL(t)
	require.NoError(t, migrate(fresh))
	require.NoError(t, migrate(fresh), "the tables have had the handler from the beginning")

	spec.SchemaVersion++
	require.NoError(t, migrate(existing))
}
