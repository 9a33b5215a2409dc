// Package reads contains the requests, limits and errors of the query service, and the interfaces that others implement
// for it. The service itself is internal to the folder query, so the other stages and the features import this package.
package reads

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Request contains the arguments that all queries have in common. The zero value is valid.
type Request struct {
	// Origin identifies the request in the audit log.
	Origin access.Origin
	// After are the positions that the read model must reach before it is read.
	After []event.Position
	// Timeout limits the wait for these positions. The default is DefaultWait, and the maximum is MaxWait.
	Timeout time.Duration
	// Live is set if the query is one run of a live query.
	Live LiveRun
	// Observer is notified of how current the result is. It may be nil.
	Observer Observer
}

// Observer is notified of how current the result of a query is, even if the query then fails.
type Observer interface {
	// Reached receives the positions that the read model has reached. The result is at least that new.
	Reached(positions []event.Position)
	// Stale is called if the result lacks events because a stream is dead-lettered.
	Stale()
	// Filling is called if the result has the rows of another release, because those of this one are being filled.
	Filling()
}

// LiveRun is one run of a live query.
type LiveRun interface {
	// WaitForTurn is called before the run accesses a read model. A run that holds a turn is exempt from the quotas.
	WaitForTurn(ctx context.Context, model readstore.Model) (holdsTurn bool, err error)
}

// Stream identifies a stream within the caller's tenant.
type Stream struct {
	Type *aggregates.Type
	ID   event.StreamID
}
