package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/versioncheck"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Definition defines a projection, a search index or a subscriber. The "project" role runs it. Its versions, offsets
// and dead letters are in PostgreSQL, under the name of its Model.
type Definition struct {
	readmodel.Projection
	Kind consumerinfo.Kind
	// Unverifiable means that the rows depend on more than the events, so they cannot be compared with the log.
	Unverifiable bool
	// IsOptional means that no request needs the consumer, so that a process is ready without it.
	IsOptional bool
	// Off means that the settings disable the consumer. Its name stays reserved.
	Off bool
	// Subscriber is nil for a projection or a search index.
	Subscriber *subscriber.Spec
	// Verify compares a search index with its lists, if it has any. It is nil for other consumers.
	Verify func(ctx context.Context, store *Store, progress func(done, total int64)) (Comparison, error)
	// Documents is set for a custom search index, for the check of version numbers.
	Documents versioncheck.DocumentSource
}

// IsIndex reports whether the consumer keeps its documents outside of PostgreSQL.
func (d Definition) IsIndex() bool { return d.Kind == consumerinfo.Index }

// ModelsOf returns the read models of consumers.
func ModelsOf(stored []Definition) (out []readmodel.ReadModel) {
	for _, c := range stored {
		out = append(out, c.Model)
	}

	return out
}

// Sink returns the store for a consumer whose events go elsewhere than into the tables of its Model. versions is the
// consumer's state in PostgreSQL.
type Sink func(store *Store, versions *postgres.Versions) rebuild.Store
