package tenancy_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func TestModelKeepsOptionalInterfaces(t *testing.T) {
	t.Parallel()
	apply := func(context.Context, pgx.Tx, *projection.Batch) error { return nil }
	for _, spec := range []projection.Spec{
		{Name: "on"},
		{Name: "on_parallel", Parallel: true},
		{Name: "on_durable", Durable: true},
		{Name: "on_parallel_durable", Parallel: true, Durable: true},
		{Name: "apply", Apply: apply},
		{Name: "apply_parallel", Apply: apply, Parallel: true},
		{Name: "apply_durable", Apply: apply, Durable: true},
		{Name: "apply_parallel_durable", Apply: apply, Parallel: true, Durable: true},
	} {
		t.Run(spec.Name, func(t *testing.T) {
			t.Parallel()
			inner := custom.FromSpec(spec)
			wrapped := tenancy.Model(inner)

			assert.Equal(t, spec.Parallel, readmodel.IsParallel(wrapped), "Parallel")
			assert.Equal(t, spec.Durable, readmodel.IsDurable(wrapped), "Durable")
			assert.Equal(t, implements[readmodel.Queued](inner), implements[readmodel.Queued](wrapped), "Queued")
		})
	}
}

func implements[Interface any](m readmodel.ReadModel) bool {
	_, ok := m.(Interface)
	return ok
}
