package indexing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Queried lets custom queries search a custom index. It is safe for concurrent use.
type Queried struct {
	activeIndex
	model   readstore.Model
	tracker readstore.Tracker
}

// NewQueried returns the Queried of a custom index.
func NewQueried(db pg.DB, index Index, model readstore.Model, waiter *readstore.Waiter) *Queried {
	return &Queried{activeIndex: activeIndex{db: db, index: index}, model: model, tracker: waiter.Of(model)}
}

// Wait implements readstore.Progress. It returns when searches see the positions.
func (q *Queried) Wait(ctx context.Context, after []event.Position) ([]event.Position, error) {
	if len(after) == 0 {
		return q.tracker.Wait(ctx, after)
	}

	active, err := q.awaitFilled(ctx)
	if err != nil {
		return nil, err
	}

	applied, err := q.tracker.Wait(ctx, after)
	if err != nil || readstore.Covers(q.refresher.visiblePositions(active.name), q.model, after) {
		return applied, q.index.explainUnusable(ctx, err)
	}

	return applied, q.index.explainUnusable(ctx, q.refresh(ctx))
}

// awaitFilled is like find, but waits while the index is being created or filled.
func (q *Queried) awaitFilled(ctx context.Context) (indexState, error) {
	for {
		active, err := q.find(ctx)
		err = q.index.explainUnusable(ctx, err)
		isIncomplete := errors.Is(err, errNotCreated) || errors.Is(err, errFilling)
		if !isIncomplete || backoff.Sleep(ctx, usablePollInterval) != nil {
			return active, err
		}
	}
}

// Bind returns a context in which Search searches the active version, within a tenant.
func (q *Queried) Bind(ctx context.Context, tenant string) (context.Context, error) {
	active, err := q.find(ctx)
	if err != nil {
		return nil, q.index.explainUnusable(ctx, err)
	}

	if err := q.refreshAfterSwitch(ctx, active); err != nil {
		return nil, err
	}
	if err := q.checkTenancy(ctx, active); err != nil {
		return nil, err
	}

	return context.WithValue(ctx, bindingKey{}, binding{index: q.index, active: active, tenant: tenant}), nil
}

// checkTenancy returns an error if this release would search without a tenant in the index of a release with tenants.
func (q *Queried) checkTenancy(ctx context.Context, active indexState) error {
	if active.isOfThisRelease || q.index.isTenanted() {
		return nil
	}

	hasTenants, err := q.index.Client.HasTenants(ctx, active.name)
	if hasTenants {
		return errOtherRelease
	}

	return elastic.Explain(err)
}

type bindingKey struct{}

type binding struct {
	index  Index
	active indexState
	tenant string
}

// Search sends a search to the index of a context from Bind, and returns the response.
func Search(ctx context.Context, body []byte) (response json.RawMessage, err error) {
	bound, ok := ctx.Value(bindingKey{}).(binding)
	if !ok {
		return nil, errors.New("it needs the context of a query whose Model is the Name of an elasticsearch.Index")
	}

	if bound.index.isTenanted() {
		if body, err = elastic.RestrictToTenant(body, bound.tenant); err != nil {
			return nil, err
		}
	}

	const anyReplica = ""
	err = bound.index.Client.Search(ctx, bound.active.name, anyReplica, body, &response)
	err = elastic.Explain(err)
	isRejected := elastic.IsStatus(err, http.StatusBadRequest) && !errors.As(err, new(*readoptions.Failure))
	if isRejected && !bound.active.isOfThisRelease {
		return nil, fmt.Errorf("%w: %w", errOtherRelease, err)
	}

	return response, err
}
