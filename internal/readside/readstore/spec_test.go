package readstore_test

import (
	"context"
	"errors"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

// A query can be deployed together with a new column that it reads. Until the version with that column has been filled,
// its callers are told to try again.
func TestColumnThatIsYetToCome(t *testing.T) {
	_, pool := side(t)
	o := readstore.OperationOf(query.Spec[int]{
		Path:  "/v1/x",
		Model: "orders",
		Handle: func(ctx context.Context, r *query.Request) (n int, err error) {
			return n, r.Tx.QueryRow(ctx, "SELECT tomorrow FROM orders").Scan(&n)
		},
	})
	if _, err := o.Run(t.Context(), pool, &query.Request{}); !errors.Is(err, event.ErrUnavailable) {
		t.Errorf("%v", err)
	}
}
