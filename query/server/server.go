// Package server is the constructor of the read side. New builds the query service, and HTTPRoutes serves it over HTTP.
//
// It is only for cqrsflow's own assembly, which cannot import the internal packages of the folder query. Applications
// must not use it: it can change in any release.
package server

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

type (
	// Service runs queries on behalf of a principal.
	Service = service.Service
	// Operation is a query.Spec with its Go type erased.
	Operation = service.Operation
	// Query is a custom query with its read models.
	Query = service.Query
)

// OperationOf returns the Spec with its Go type erased.
func OperationOf[T any](spec query.Spec[T]) Operation { return service.OperationOf(spec) }

// Config configures the query service.
type Config struct {
	// Aggregates are the types that can be queried. Required.
	Aggregates []*aggregates.Type
	// Lists are the lists of the aggregate types that have one.
	Lists []*listing.List
	// Tables are the tables, whose read models are among Models.
	Tables []*listing.Table
	// Models are the read models in PostgreSQL other than the history, including those of Lists and of features.
	Models []readstore.Model
	// Indexes are the custom search indexes.
	Indexes []readstore.Model
	// Queries are the custom queries. Each reads one of Models or Indexes.
	Queries []Query

	// Pool connects to the PostgreSQL with the read models. Required.
	Pool pg.DB
	// Direct is that of readstore.WaiterConfig.
	Direct pg.Database
	// Searcher replaces PostgreSQL's full-text search. If it is nil, queries of Indexes fail.
	Searcher reads.Searcher
	// Cipher decrypts personal fields. It is nil in a program without personal data.
	Cipher personal.Cipher

	// Guard checks the permissions of callers. Required.
	Guard *access.Guard
	// HasLogin reports whether callers are authenticated. If so, all anonymous callers share one quota.
	HasLogin bool
	// Partitions returns the number of partitions of an aggregate type's topics. A position in a partition that does
	// not exist is rejected. If nil, all partitions are accepted.
	Partitions func(aggregate string) int32
	// Logger is required.
	Logger *slog.Logger
}

// New returns the query service. The group runs the goroutine that follows the progress of the read models. After an
// error, nothing has been started.
func New(group *lifecycle.Group, cfg Config) (*Service, error) {
	waiter, err := readstore.NewWaiter(readstore.WaiterConfig{Pool: cfg.Pool, Direct: cfg.Direct, Logger: cfg.Logger})
	if err != nil {
		return nil, err
	}

	service, err := FromSources(cfg.Sources(waiter))
	if err != nil {
		return nil, err
	}

	group.Go(lifecycle.Last, "checkpoint waiter", waiter.Run)
	return service, nil
}

// LatestState returns the current state of a stream in the history, which must reach minVersion within
// reads.LookupTimeout. It checks no permissions, and needs no Service.
func LatestState(
	ctx context.Context, history *readstore.History, stream reads.Stream, minVersion event.Version,
) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, reads.LookupTimeout)
	defer cancel()
	return service.LatestState(ctx, history, history, stream, minVersion)
}
