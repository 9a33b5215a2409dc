package indexing

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Size returns the number of documents in the active version. The result is empty until its index has been created.
func (v *Versions) Size(ctx context.Context) (operator.Size, error) {
	current, err := v.index.readStatus(ctx, v.db, activeVersion)
	if err != nil || current.identity == "" {
		return operator.Size{}, err
	}

	count, err := v.index.Client.CountVisible(ctx, current.name)
	if err != nil {
		return operator.Size{}, err
	}

	return operator.Size{Index: current.name, Documents: &operator.Count{Value: count, Precision: operator.Exact}}, nil
}
