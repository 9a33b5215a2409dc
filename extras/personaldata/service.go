package personaldata

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

const (
	// defaultWait is how long an erasure or an export waits for other components if its context has no deadline.
	defaultWait = 30 * time.Second
	// maxReserve limits the time that is kept for reading the result before the deadline of a context.
	maxReserve = 5 * time.Second
	// pollInterval is the time between two checks of whether the read models have caught up.
	pollInterval = 50 * time.Millisecond
)

// errNoMarks is the error of a program that has the feature, but no personal fields.
var errNoMarks = fmt.Errorf("%w: no aggregate has a field with the option (cqrsflow.v1.personal): see "+
	"docs/guides/personal-data.md", event.ErrConfig)

// consumers implements program.Feature.Consumers.
func consumers(p *program.Program, settings *config.Settings) []consumerserver.Definition {
	projection := erasure.Projection(namesOf(settings), p.Open())
	return []consumerserver.Definition{{
		Projection:   projection,
		Kind:         consumerinfo.Projection,
		Unverifiable: true,
		Off:          len(projection.Aggregates) == 0,
	}}
}

// service erases and exports personal data in a process with the role "api" or "project". It has no state of its own,
// and is safe for concurrent use.
type service struct{ *program.Services }

// enter begins a call from the application's code. The returned context contains the caller.
func enter(ctx context.Context, a *cqrsflow.App) (service, context.Context, error) {
	services, ctx, err := app.Of(a).Enter(ctx)
	return service{services}, ctx, err
}

func (s service) store() erasure.Store { return erasure.Store{DB: s.Consumers.Store.Pool()} }

// subjectTarget returns the target for a subject of the tenant in ctx. typeNames restrict it, unless they are empty.
func (s service) subjectTarget(ctx context.Context, subject string, typeNames []string) (erasure.Target, error) {
	if !s.Program.HasPersonalFields() {
		return erasure.Target{}, errNoMarks
	}

	if err := personal.CheckSubject(subject); err != nil {
		return erasure.Target{}, err
	}

	var types []string
	for _, name := range typeNames {
		typ, err := s.personalType(name)
		if err != nil {
			return erasure.Target{}, err
		}

		types = append(types, typ.Name) // name may be a plural
	}

	if !s.hasPersonalTypes(false) {
		tenant, err := aggregates.TenantOf(ctx, "the streams with personal data")
		return erasure.Target{Tenant: tenant, Subject: subject, Types: types}, err
	}

	return erasure.Target{Tenant: principal.Tenant(ctx), Subject: subject, Types: types}, nil
}

// streamTarget returns the target for a stream of the tenant in ctx, or for a shared stream.
func (s service) streamTarget(ctx context.Context, aggregate string, id event.StreamID) (erasure.Target, error) {
	if !s.Program.HasPersonalFields() {
		return erasure.Target{}, errNoMarks
	}

	typ, err := s.personalType(aggregate)
	if err != nil {
		return erasure.Target{}, err
	}

	if err := event.CheckStreamID(string(id)); err != nil {
		return erasure.Target{}, err
	}

	tenant, err := typ.Tenant(ctx)
	return erasure.Target{Tenant: tenant, Aggregate: typ.Name, Stream: id}, err
}

// personalType returns the aggregate type with a name, which must have personal fields.
func (s service) personalType(name string) (*aggregates.Type, error) {
	typ, known := s.Program.Lookup(name)
	if !known || !typ.Personal {
		return nil, fmt.Errorf("%w: %.100q is not an aggregate type with personal fields; there are %s",
			event.ErrInvalid, name, strings.Join(s.personalTypeNames(), ", "))
	}

	return typ, nil
}

// hasPersonalTypes reports whether the program has aggregate types with personal fields that belong to tenants, or that
// do not.
func (s service) hasPersonalTypes(tenanted bool) bool {
	return slices.ContainsFunc(s.Program.Types, func(typ *aggregates.Type) bool {
		return typ.Personal && typ.Tenanted == tenanted
	})
}

func (s service) personalTypeNames() (names []string) {
	for _, typ := range s.Program.Types {
		if typ.Personal {
			names = append(names, typ.Name)
		}
	}

	return names
}

// authorize returns an error that wraps [query.ErrDenied] unless the caller in ctx may perform an action on a target.
func (s service) authorize(ctx context.Context, action string, target erasure.Target) error {
	caller := principal.FromContext(ctx)
	if target.Tenant == "" { // the admin of a tenant is not an admin of the shared streams
		caller = caller.OutsideTenant()
	}

	if s.Guard.Scope(caller, action).IsAll() {
		return nil
	}

	s.Guard.LogDenial(ctx, access.Origin{}, action, "permission_denied", s.Policies.DeniedBy(caller, action))
	return &access.DeniedError{Detail: "You may not do this."}
}

// auditLog returns the logger for the audit trail of a call. Its lines contain IDs, and never personal fields.
func (s service) auditLog(ctx context.Context, target erasure.Target) *slog.Logger {
	log := s.Log.With("principal", principal.FromContext(ctx).OutsideTenant().String())
	if target.Tenant != "" {
		log = log.With("tenant", target.Tenant)
	}

	if target.Subject == "" {
		return log.With("stream", target.Aggregate+"/"+string(target.Stream))
	}

	return log.With("subject", target.Subject)
}

// waitFor returns how long a call may wait for other components. The wait ends before the deadline of ctx, so that the
// call can still report what is pending.
func waitFor(ctx context.Context) time.Duration {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return defaultWait
	}

	remaining := time.Until(deadline)
	return remaining - min(remaining/4, maxReserve)
}

// pollUntil calls check until it returns true or an error. If ctx ends first, it returns false and no error.
func pollUntil(ctx context.Context, check func() (bool, error)) (bool, error) {
	for {
		done, err := check()
		if done || (err != nil && ctx.Err() == nil) {
			return done, err
		}

		if backoff.Sleep(ctx, pollInterval) != nil {
			return false, nil
		}
	}
}

// rebuildIfOutdated requests a rebuild of the read model if fields have been marked since it was filled.
func (s service) rebuildIfOutdated(ctx context.Context) (outdated bool, err error) {
	outdated, err = s.store().HasOutdatedMarks(ctx, s.Program.Open())
	if err != nil || !outdated {
		return false, err
	}

	result, err := s.Consumers.RebuildUnrecorded(ctx, operator.VersionRequest{Projection: erasure.Name})
	if result.Began {
		s.Log.Info("further fields are marked as personal; searching the log for their unencrypted values",
			"projection", erasure.Name, "version", result.Version)
	}

	return true, err
}

// awaitIndex waits until the read model knows all personal data that the log contains now. If ctx ends first, it
// returns false and no error.
func (s service) awaitIndex(ctx context.Context) (bool, error) {
	if rebuilt, err := s.awaitRebuildAfterLoss(ctx, erasure.Name); !rebuilt {
		return false, ignoreTimeout(ctx, err)
	}

	if current, err := s.awaitProjection(ctx, erasure.Name); !current {
		return false, err
	}

	// The check comes second, because a process of an older release may have applied the latest events.
	outdated, err := s.rebuildIfOutdated(ctx)
	if !outdated || err != nil {
		return err == nil, ignoreTimeout(ctx, err)
	}

	return pollUntil(ctx, func() (bool, error) {
		outdated, err := s.store().HasOutdatedMarks(ctx, s.Program.Open())
		return err == nil && !outdated, err
	})
}

// awaitProjection waits until a projection has applied the events that the log contains now. If ctx ends first, it
// returns false and no error.
func (s service) awaitProjection(ctx context.Context, name string) (bool, error) {
	projection, err := s.Consumers.ReadModel(name)
	if err != nil {
		return false, err
	}

	err = s.Consumers.AwaitProjection(ctx, projection)
	return err == nil, ignoreTimeout(ctx, err)
}

// ignoreTimeout returns nil if the deadline of ctx has passed, and otherwise err.
func ignoreTimeout(ctx context.Context, err error) error {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil
	}

	return err
}
