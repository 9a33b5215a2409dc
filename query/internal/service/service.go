// Package service runs queries on behalf of a principal. The HTTP API and the typed reads of package cqrsflow both
// call it, so the same rules apply to both.
//
// Every query takes the same steps:
//
//  1. Validate the arguments.
//  2. Check the permissions of the principal in the context, with package access.
//  3. Wait until the read model has reached the requested positions (wait.go).
//  4. Wait until the caller and the tenant are within their shares of the connections (quota.go), or refuse the
//     query if it would wait too long (overload.go).
//  5. Read from package readstore.
//
// No method takes a tenant. The tenant is in the context, and package readstore takes it from there
// (aggregates.Type.Tenant), so a caller cannot forget to pass it on.
//
// Errors wrap query.ErrDenied, query.ErrBehind, query.ErrTimeout, query.ErrNotYet, or a category of package event.
package service

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// Config configures a Service.
type Config struct {
	// Aggregates are the types that can be queried.
	Aggregates []*aggregates.Type
	// Guard checks the permissions of callers. It is required.
	Guard *access.Guard
	// Partitions returns the number of partitions of an aggregate type's topics. Positions in other partitions are
	// rejected. If Partitions is nil, every partition is accepted.
	Partitions func(aggregate string) int32
	// History reads events, outcomes and states.
	History History
	// DeadLetters reports which streams are stale.
	DeadLetters DeadLetters
	// Lists are the lists of the aggregate types that have one.
	Lists []List
	// Tables are the tables that the application defines.
	Tables []Table
	// CustomQueries are the queries that the application defines.
	CustomQueries []CustomQuery
	// Progress contains the progress of every read model that can be queried, by the name of its projection.
	Progress map[string]readstore.Progress
	// WaitFor maps each value of the header Cqrs-Wait-For to the names of read models. A read model without an entry
	// in Progress is reported as behind.
	WaitFor map[string][]string
	// Watch returns the current positions of a read model, and a channel that is closed when the read model advances,
	// as readstore.Waiter.Watch does. If it is nil, there are no live queries.
	Watch func(readstore.Model) (at []event.Position, moved <-chan struct{})
	// EventWatchers report the new events of single streams, by aggregate type. Only live queries need them.
	EventWatchers map[string]*readstore.StreamWatcher
	// LiveRuns limits how many live queries run again concurrently, so that PostgreSQL connections remain for other
	// requests. The minimum is 1.
	LiveRuns int
	// GuardProgress detects that progress was lost during a query, as readstore.Waiter.Guard does. If it is nil,
	// progress is assumed to be durable.
	GuardProgress func() (confirm func(context.Context) error)
	// IsFilling is readstore.Waiter.IsFilling. If it is nil, all read models are assumed to be filled.
	IsFilling func(readstore.Model) bool
	// IsRefilling is readstore.Waiter.IsRefilling. It may be nil.
	IsRefilling func(context.Context, readstore.Model) bool
	// Gaps is readstore.Waiter.Gaps. If it is nil, no read model is assumed to have dead letters.
	Gaps func(context.Context, readstore.Model, string, []event.Position) (readstore.Gaps, error)
	// MissedChanges is readstore.MissedChanges.Of. If it is nil, no projection is assumed to have dead letters.
	MissedChanges func(context.Context, readstore.Model) ([]readstore.MissedChange, error)
	// Connections is the size of the PostgreSQL pool. A caller may use a quarter of the pool, and a tenant at most
	// half. Zero means no limits.
	Connections int
	// HasLogin reports whether callers are authenticated. If so, all anonymous callers share one quota.
	HasLogin bool
	// Logger is required.
	Logger *slog.Logger
}

// DeadLetters reports which streams a projection has dead-lettered. *readstore.History implements it.
type DeadLetters interface {
	IsDeadLettered(ctx context.Context, projection, aggregate string, stream event.StreamID) (bool, error)
}

// Service runs queries. It is safe for concurrent use.
type Service struct {
	cfg Config
	// callerReads and tenantReads keep one caller or tenant from taking all connections to PostgreSQL.
	callerReads *callerQuota
	tenantReads *share.Pool
	// callerQueues, tenantQueues and modelQueues refuse the queries that would wait too long.
	callerQueues, tenantQueues, modelQueues *queues
	// turns limits how many live queries run at the same time.
	turns *Turns
	// waits counts the queries that are waiting for positions.
	waits tenantWaits
	// checked is shared by all custom queries.
	checked sqlviews.Checked
}

// callerShareDivisor limits one caller to a quarter of the connections.
const callerShareDivisor = 4

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{
		cfg:          cfg,
		checked:      sqlviews.NewChecked(),
		callerReads:  newCallerQuota(cfg.Connections / callerShareDivisor),
		tenantReads:  share.NewPool(int64(cfg.Connections)),
		callerQueues: newQueues(cfg.Connections/callerShareDivisor, ownQueries),
		tenantQueues: newQueues(cfg.Connections/2, ownQueries),
		modelQueues:  newQueues(cfg.Connections, allQueries),
		turns:        NewTurns(cfg.LiveRuns),
	}
}

// HasHistory reports whether the events, outcomes and earlier states of streams can be read.
func (s *Service) HasHistory() bool { return s.cfg.History != nil }

// HasQueries reports whether anything at all can be read.
func (s *Service) HasQueries() bool {
	return s.HasHistory() || len(s.cfg.Lists) > 0 || len(s.cfg.Tables) > 0 || len(s.cfg.CustomQueries) > 0
}

// Lists returns Config.Lists, which the caller must not change.
func (s *Service) Lists() []List { return s.cfg.Lists }

// CustomQueries returns Config.CustomQueries, which the caller must not change.
func (s *Service) CustomQueries() []CustomQuery { return s.cfg.CustomQueries }

// Progress returns Config.Progress, which the caller must not change.
func (s *Service) Progress() map[string]readstore.Progress { return s.cfg.Progress }

// WaitFor returns Config.WaitFor, which the caller must not change.
func (s *Service) WaitFor() map[string][]string { return s.cfg.WaitFor }

// markStale notifies the Observer, if there is one, that the result lacks dead-lettered events.
func markStale(r reads.Request) {
	if r.Observer != nil {
		r.Observer.Stale()
	}
}

// markFilling reports that the result has the rows of another release, which may lack any rows or changes.
func markFilling(r reads.Request) {
	if r.Observer != nil {
		r.Observer.Filling()
	}
}
