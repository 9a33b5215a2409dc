// Package queryservice runs queries on behalf of a principal. The HTTP API and the typed reads of package cqrsflow both
// call it, so the same rules apply to both.
//
// Every query takes the same steps:
//
//  1. Validate the arguments.
//  2. Check the permissions of the principal in the context (permissions.go).
//  3. Wait until the read model has reached the requested positions (wait.go).
//  4. Wait until the caller and the tenant are within their shares of the connections (quota.go).
//  5. Read from package readstore.
//
// No method takes a tenant. The tenant is in the context, and package readstore takes it from there
// (aggregates.Type.Tenant), so a caller cannot forget to pass it on.
//
// Errors wrap query.ErrDenied, query.ErrBehind, query.ErrNotYet, or a category of package event.
package queryservice

import (
	"context"
	"log/slog"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
)

// Limits of queries.
const (
	// MaxLimit is the maximum number of items on a page.
	MaxLimit = 200
	// MaxValues is the maximum number of values in one filter.
	MaxValues = 100
	// maxTotalValues is the maximum number of values in all filters of a query.
	maxTotalValues = 1000
	// maxTextBytes is the maximum length of a text argument.
	maxTextBytes = 1000
)

// Config configures a Service.
type Config struct {
	// Aggregates are the types that can be queried.
	Aggregates []*aggregates.Type
	// Access evaluates the policies. If it is nil, everything is permitted.
	Access Access
	// Partitions returns the number of partitions of an aggregate type's topics. Positions in other partitions are
	// rejected. If Partitions is nil, every partition is accepted.
	Partitions func(aggregate string) int32
	// History reads events, outcomes and states.
	History History
	// DeadLetters reports which streams are stale.
	DeadLetters DeadLetters
	// Lists are the lists of the aggregate types that have one.
	Lists []List
	// CustomQueries are the queries that the application defines.
	CustomQueries []CustomQuery
	// Progress contains the progress of every read model that can be queried, by the name of its projection.
	Progress map[string]readstore.Progress
	// Guard detects that progress was lost during a query, as readstore.Waiter.Guard does. If it is nil, progress is
	// assumed to be durable.
	Guard func() (confirm func(context.Context) error)
	// IsFilling is readstore.Waiter.IsFilling. If it is nil, all read models are assumed to be filled.
	IsFilling func(readstore.Model) bool
	// Connections is the size of the PostgreSQL pool. A caller may use a quarter of the pool, and a tenant at most
	// half. Zero means no limits.
	Connections int
	// HasLogin reports whether callers are authenticated. If so, all anonymous callers share one quota.
	HasLogin bool
	// Logger receives the audit log of denials. It is required.
	Logger *slog.Logger
}

// DeadLetters reports which streams a projection has dead-lettered. *readstore.History implements it.
type DeadLetters interface {
	IsDeadLettered(ctx context.Context, projection, aggregate string, stream event.StreamID) (bool, error)
}

// Service runs queries. It is safe for concurrent use.
type Service struct {
	cfg Config
	// tenantActions contains the actions of policies that take place within a tenant.
	tenantActions map[string]bool
	// callerReads and tenantReads keep one caller or tenant from taking all connections to PostgreSQL.
	callerReads *callerQuota
	tenantReads *share.Pool
	// waits counts the queries that are waiting for positions.
	waits tenantWaits
}

// callerShareDivisor limits one caller to a quarter of the connections.
const callerShareDivisor = 4

// New returns a Service.
func New(cfg Config) *Service {
	return &Service{
		cfg:           cfg,
		tenantActions: findTenantActions(cfg),
		callerReads:   newCallerQuota(cfg.Connections / callerShareDivisor),
		tenantReads:   share.NewPool(int64(cfg.Connections)),
	}
}

// Aggregate returns the aggregate type with a name, or nil if there is none.
func (s *Service) Aggregate(name string) *aggregates.Type {
	for _, typ := range s.cfg.Aggregates {
		if typ.Name == name {
			return typ
		}
	}

	return nil
}

// Request contains the arguments that all queries have in common. The zero value is valid.
type Request struct {
	// Origin identifies the request in the audit log.
	Origin Origin
	// After are the positions that the read model must reach before it is read.
	After []event.Position
	// Timeout limits the wait for these positions. The default is DefaultWait, and the maximum is MaxWait.
	Timeout time.Duration
	// Live is set if the query is one run of a live query.
	Live LiveRun
	// Observer is notified of how current the result is. It may be nil.
	Observer Observer
}

// Origin identifies a request in the audit log.
type Origin struct {
	Method  string
	Path    string
	TraceID string
}

// Observer is notified of how current the result of a query is, even if the query then fails.
type Observer interface {
	// Reached receives the positions that the read model has reached. The result is at least that new.
	Reached(positions []event.Position)
	// Stale is called if the result lacks events because a stream is dead-lettered.
	Stale()
	// Filling is called if the read model is still being filled. A query without an Observer waits instead, unless
	// it can read the rows of another release.
	Filling()
}

// LiveRun is one run of a live query.
type LiveRun interface {
	// WaitForTurn is called before the run accesses a read model. A run that holds a turn (see Turns) is exempt from
	// the quotas.
	WaitForTurn(ctx context.Context, model readstore.Model) (holdsTurn bool, err error)
}

// markStale notifies the Observer, if there is one, that the result lacks dead-lettered events.
func (r Request) markStale() {
	if r.Observer != nil {
		r.Observer.Stale()
	}
}

// markFilling reports that the result may lack any rows or changes.
func (r Request) markFilling() {
	if r.Observer != nil {
		r.Observer.Filling()
	}
}
