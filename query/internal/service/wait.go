package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
)

const (
	// maxPositions limits the positions of one query.
	maxPositions = 1024
	// maxTenantWaits limits the queries of one tenant that are waiting for positions. Each of these queries is woken
	// whenever a checkpoint is read, and a position that is never reached keeps a query waiting for up to
	// reads.MaxWait.
	maxTenantWaits = 1000
)

// ActiveRead is a query between BeginRead and End. It is not safe for concurrent use.
type ActiveRead struct {
	// release ends the query's context, and releases its quota.
	release context.CancelFunc
	// confirm is nil if the query has already been confirmed.
	confirm func() error
	// ifNotFound replaces an error that says that the stream does not exist, unless it is nil.
	ifNotFound error
}

// Confirm returns an error if the data that has been read may be incomplete, because PostgreSQL has crashed or the read
// model has been emptied. End calls it, so call it only if the data is passed on before End. Later calls return nil.
func (r *ActiveRead) Confirm() error {
	confirm := r.confirm
	if confirm == nil {
		return nil
	}

	r.confirm = nil
	return confirm()
}

// End confirms the query, and releases its quota. err points to the query's result, which End replaces if the
// confirmation fails. That includes errors, because "not found" can be out of date, too. If a server has
// failed, End replaces the error with one that has the category of the cause.
func (r *ActiveRead) End(err *error) {
	defer r.release()

	if r.ifNotFound != nil && isNotFound(*err) {
		*err = r.ifNotFound
	}

	*err = explainFailedRead(*err)
	_, isFailure := errors.AsType[*readoptions.Failure](*err)
	if isFailure || errors.Is(*err, event.ErrUnavailable) || errors.Is(*err, context.Canceled) {
		return
	}

	if unconfirmed := r.Confirm(); unconfirmed != nil {
		*err = explainFailedRead(unconfirmed)
	}
}

// BeginRead waits until a read model and its joins are filled and have reached the request's positions, and until the
// caller is within the quotas. Read with the returned context, and call ActiveRead.End afterwards.
//
// BeginRead checks no permissions. Outside of this package, call CheckAllRows first.
func (s *Service) BeginRead(
	ctx context.Context, req reads.Request, model readstore.Model,
) (context.Context, *ActiveRead, error) {
	ctx, read, lacking, err := s.begin(ctx, req, model)
	if err != nil {
		return nil, nil, err
	}
	if len(lacking) > 0 {
		read.release()
		return nil, nil, deadLetterError(model.Name)
	}

	for _, joined := range model.Joins {
		if err := s.CheckApplied(ctx, joined, req.After); err != nil {
			read.release()
			return nil, nil, readstore.Explain(err)
		}
	}

	return ctx, read, nil
}

// beginStreamRead is BeginRead for a query of one stream, which the dead letters of other streams do not fail. They can
// be at its positions, because a command without events gets the position of the last command with events.
func (s *Service) beginStreamRead(
	ctx context.Context, req reads.Request, model readstore.Model, stream reads.Stream, scope policy.Scope,
) (context.Context, *ActiveRead, error) {
	ctx, read, lacking, err := s.begin(ctx, req, model)
	if len(lacking) == 0 {
		return ctx, read, err
	}
	if slices.Contains(lacking, stream.Type.At(principal.Tenant(ctx), stream.ID)) {
		read.release()
		return nil, nil, deadLetterError(model.Name)
	}

	if !scope.IsAll() { // Otherwise, the caller could find out to which hidden stream the dead letter belongs.
		read.ifNotFound = deadLetterError(model.Name)
	}

	return ctx, read, nil
}

// begin implements BeginRead, but returns the result of findLacking instead of failing for it.
func (s *Service) begin(
	ctx context.Context, req reads.Request, model readstore.Model,
) (_ context.Context, _ *ActiveRead, lacking []event.Address, _ error) {
	confirmPositions := func(context.Context) error { return nil }
	if len(req.After) > 0 && s.cfg.GuardProgress != nil {
		confirmPositions = s.cfg.GuardProgress()
	}

	ctx, release, err := s.admit(ctx, req, model)
	if err != nil {
		return nil, nil, nil, readstore.Explain(err)
	}

	lacking, err = s.findLacking(ctx, model, req.After)
	if err != nil {
		release()
		return nil, nil, nil, readstore.Explain(err)
	}

	confirm := func() error {
		for read := range model.WithJoins() {
			if err := s.confirmFilled(ctx, read); err != nil {
				return err
			}
		}

		return confirmPositions(ctx)
	}
	return ctx, &ActiveRead{release: release, confirm: confirm}, lacking, nil
}

// admit does the waiting of BeginRead. It returns the query's context, and a function that releases the quota.
func (s *Service) admit(
	ctx context.Context, req reads.Request, model readstore.Model,
) (context.Context, context.CancelFunc, error) {
	for _, joined := range model.Joins {
		if _, err := s.waitForPositions(ctx, req, joined); err != nil {
			return nil, nil, err
		}
	}

	reached, err := s.waitForPositions(ctx, req, model)
	if err != nil {
		return nil, nil, err
	}

	holdsTurn := false
	if req.Live != nil {
		holdsTurn, err = req.Live.WaitForTurn(ctx, model)
		if err != nil {
			return nil, nil, err
		}
	}

	if req.Observer != nil {
		req.Observer.Reached(positionsOf(model, reached))
	}

	ctx, cancel := context.WithTimeout(ctx, reads.ReadTimeout)
	if s.cfg.Connections == 0 || holdsTurn || reads.IsExemptFromQuota(ctx) {
		return ctx, cancel, nil
	}

	release, err := s.acquireQuota(ctx, model.Name)
	if err != nil {
		cancel()
		if errors.Is(err, event.ErrUnavailable) {
			return nil, nil, err
		}

		return nil, nil, tooManyQueries(ownQueries,
			fmt.Errorf("too many concurrent queries of the caller or tenant: %w", err))
	}

	// AfterFunc starts a goroutine, for which the next query would have to wait. So it is left to timeouts.
	stopAfterFunc := context.AfterFunc(ctx, release)
	end := func() {
		if stopAfterFunc() {
			release()
		}

		cancel()
	}

	// A nested read must not wait for the slots that this read holds.
	return reads.WithoutQuota(ctx), end, nil
}

// positionsOf returns the positions in the logs that a read model reads.
func positionsOf(model readstore.Model, positions []event.Position) []event.Position {
	return slices.DeleteFunc(slices.Clone(positions), func(position event.Position) bool {
		return len(model.Aggregates) > 0 && !slices.Contains(model.Aggregates, position.Aggregate)
	})
}

// waitForPositions waits until a read model has reached the request's positions, and returns its current positions.
//
// If the tenant has too many waiting queries, the query waits only for reads.MinWait. The query is not rejected,
// because one user with many waiting queries could then make the reads of a whole tenant fail. Live queries have
// separate limits, and the application's reads have no limits.
func (s *Service) waitForPositions(
	ctx context.Context, req reads.Request, model readstore.Model,
) ([]event.Position, error) {
	if err := s.checkPositions(req.After); err != nil {
		return nil, err
	}

	progress := s.cfg.Progress[model.Name]
	if progress == nil {
		return nil, fmt.Errorf("no progress of read model %s is configured", model.Name)
	}

	if tracker, ok := progress.(readstore.Tracker); ok && len(req.After) == 0 { // Most queries need no timer.
		if applied, isKnown := tracker.Applied(); isKnown && !s.isFilling(model) {
			return applied, nil
		}
	}

	timeout := min(cmp.Or(req.Timeout, reads.DefaultWait), reads.MaxWait)
	tenant := principal.Tenant(ctx)
	isCounted := tenant != "" && len(req.After) > 0 && req.Live == nil && !reads.IsExemptFromQuota(ctx)
	if isCounted {
		// Anonymous callers can select any tenant, so they are counted together, and apart from the tenant's users.
		if principal.FromContext(ctx).Kind == principal.Anonymous {
			tenant = ""
		}

		waiting := s.waits.add(tenant, 1)
		defer s.waits.add(tenant, -1)
		if waiting > maxTenantWaits {
			timeout = reads.MinWait
		}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reached, err := progress.Wait(ctx, req.After)
	if err != nil {
		return reached, err
	}

	return reached, s.awaitFilled(ctx, model)
}

func (s *Service) isFilling(model readstore.Model) bool {
	return s.cfg.IsFilling != nil && s.cfg.IsFilling(model)
}

// confirmFilled returns an error if a read model that a query has just read was emptied before.
func (s *Service) confirmFilled(ctx context.Context, model readstore.Model) error {
	if s.isFilling(model) || (s.cfg.IsRefilling != nil && s.cfg.IsRefilling(ctx, model)) {
		return fillingError(model.Name)
	}

	return nil
}

// awaitFilled waits for the first fill of a read model, before which a sum would be wrong and a row could be missing.
func (s *Service) awaitFilled(ctx context.Context, model readstore.Model) error {
	const pollInterval = 50 * time.Millisecond
	for s.isFilling(model) {
		err := backoff.Sleep(ctx, pollInterval)
		if errors.Is(err, context.DeadlineExceeded) {
			return fillingError(model.Name)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

func fillingError(model string) error {
	return &readoptions.Failure{
		Category: query.ErrBehind,
		Detail:   "The read model is still being filled.",
		Cause:    fmt.Errorf("the read model %s is still being filled", model),
	}
}

// checkPositions rejects positions that can never be reached, because waiting for them would only time out.
func (s *Service) checkPositions(positions []event.Position) error {
	if len(positions) > maxPositions {
		return invalidArgument(argumentAfter, "it has %d positions; at most %d are allowed",
			len(positions), maxPositions)
	}

	for _, position := range positions {
		isKnownLog := slices.ContainsFunc(s.cfg.Aggregates, func(typ *aggregates.Type) bool {
			return typ.Log() == position.Aggregate
		})
		if !isKnownLog {
			return invalidArgument(argumentAfter, "there is no aggregate type %s", reads.Quote(position.Aggregate))
		}
		if position.Partition < 0 || position.Offset < 0 {
			return invalidArgument(argumentAfter, "a position has a negative partition or offset")
		}
		if s.cfg.Partitions == nil {
			continue
		}

		if count := s.cfg.Partitions(position.Aggregate); position.Partition >= count {
			return invalidArgument(argumentAfter, "%s has no partition %d; there are %d, numbered from 0",
				position.Aggregate, position.Partition, count)
		}
	}

	return nil
}

// tenantWaits counts the waiting queries of each tenant. The zero value is valid. It is safe for concurrent use.
type tenantWaits struct {
	mu     sync.Mutex
	counts map[string]int
}

// add changes a tenant's count by delta, and returns the new count.
func (w *tenantWaits) add(tenant string, delta int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil {
		w.counts = map[string]int{}
	}

	count := w.counts[tenant] + delta
	w.counts[tenant] = count
	if count == 0 {
		delete(w.counts, tenant)
	}

	return count
}
