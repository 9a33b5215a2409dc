package service_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// A query can be deployed together with a new table or column that it reads. Until the version with it has been filled,
// its callers are told to try again. In the current version, another attempt would not help.
func TestMissingTableOrColumn(t *testing.T) {
	pool := enginetest.New(t).Pool()
	current := enginetest.List(t, "order").SchemaVersion()
	caller := sqlviews.Caller{Models: []sqlviews.Model{{Name: "orders", Scope: policy.All()}}}
	for missing, statement := range map[string]string{
		"column": "SELECT tomorrow FROM orders",
		"table":  "SELECT count(*) FROM states",
	} {
		run := func(model string, schemaVersions map[string]int) error {
			o := service.OperationOf(query.Spec[int]{
				Path:  "/v1/x",
				Model: model,
				Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
					return n, r.Tx.QueryRow(ctx, statement).Scan(&n)
				},
			})
			o.SchemaVersions = schemaVersions
			_, err := o.Run(t.Context(), pool, caller, &query.Request{})
			return err
		}

		t.Run(missing+" during a rebuild", func(t *testing.T) {
			assert.ErrorIs(t, run("orders", map[string]int{"orders": current + 1}), event.ErrUnavailable)
		})
		t.Run(missing+" during a rebuild of another read model", func(t *testing.T) {
			assert.ErrorIs(t, run("orders", map[string]int{"orders": current, "customers": 99}), event.ErrUnavailable)
		})
		t.Run(missing+" before the read model exists", func(t *testing.T) {
			assert.ErrorIs(t, run("notes", map[string]int{"notes": 1}), event.ErrUnavailable)
		})
		t.Run(missing+" in the current version", func(t *testing.T) {
			err := run("orders", map[string]int{"orders": current})
			assert.NotErrorIs(t, err, event.ErrUnavailable)
			assert.ErrorContains(t, err, "the field SQLViews of the projection orders")
		})
	}
}

func TestTheQueryOfATenantCannotReadAllTenants(t *testing.T) {
	pool := enginetest.New(t).Pool()
	count := service.OperationOf(query.Spec[int]{
		Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
			return n, r.Tx.QueryRow(ctx, `SELECT count(*) FROM all_history_events`).Scan(&n)
		},
	})

	caller := sqlviews.Caller{Models: []sqlviews.Model{{Name: "history", Scope: policy.All()}}}
	_, err := count.Run(t.Context(), pool, caller, &query.Request{})
	assert.NoError(t, err)

	caller.Tenant = "acme"
	_, err = count.Run(t.Context(), pool, caller, &query.Request{Tenant: "acme"})
	assert.ErrorContains(t, err, "the rows of all tenants")
}
