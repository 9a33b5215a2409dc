package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// A redo repeats finished events of a subscriber or a reactor, and moves no position. A plan is only a list of events:
// the confirmation reads them from the log again, and makes the same checks as the plan.

func canRedo(kind consumerinfo.Kind) bool {
	return kind == consumerinfo.Subscriber || kind == consumerinfo.Reactor
}

// redoPrefix begins the revisions of a redo, so that a request cannot use up the revision of a job.
const redoPrefix = "redo-"

func newRedoRevision() string { return redoPrefix + strings.ToLower(rand.Text()) }

// redo checks the events of one plan or one confirmation.
type redo struct {
	admin  *Admin
	name   string
	engine redoEngine
	// withRejected permits events whose commands were rejected.
	withRejected bool
	// isVisible may be nil.
	isVisible func(jobs.Subject) bool
}

// open finds the consumer, and reads its progress.
func (r *redo) open(ctx context.Context) error {
	consumer, isRemoved, err := r.admin.find(ctx, r.name)
	switch {
	case err != nil:
		return err
	case isRemoved:
		return fmt.Errorf("%w: %s has been removed from the program", event.ErrInvalid, r.name)
	case !canRedo(consumer.Kind()):
		return fmt.Errorf("%w: %s is no subscriber or reactor; a read model repeats events with `projection rebuild`, "+
			"and an inbound or outbound topic with `consumer seek`", event.ErrInvalid, r.name)
	case consumer.Kind() == consumerinfo.Reactor:
		r.engine, err = newReactorRedo(ctx, consumer.(*Transactional))
	default:
		r.engine, err = newSubscriberRedo(ctx, consumer.(*Versioned))
	}
	if err != nil {
		return err
	}

	// The history comes last, so that it has the rejections and erasures of everything that the consumer has finished.
	if err := r.admin.awaitHistory(ctx, readmodel.Outcomes); err != nil {
		return err
	}

	return r.admin.awaitHistory(ctx, readmodel.Events)
}

func (r *redo) maySee(subject jobs.Subject) bool { return r.isVisible == nil || r.isVisible(subject) }

func (r *redo) idOf(e *event.Envelope) jobs.ID { return jobs.NewID(r.name, e.IdempotencyKey()) }

func (r *redo) targetOf(e *event.Envelope, revision string) jobs.Target {
	return jobs.Target{Ref: jobs.Ref{ID: r.idOf(e), Revision: revision}, Subject: jobs.SubjectOf(e)}
}

// read returns the events at some positions that the consumer handles, and that the caller may see.
func (r *redo) read(ctx context.Context, positions []event.Position) ([]*event.Envelope, error) {
	found, err := r.admin.readEvents(ctx, positions)
	return slices.DeleteFunc(slices.Collect(maps.Values(found)), func(e *event.Envelope) bool {
		return !r.engine.handles(e) || !r.maySee(jobs.SubjectOf(e))
	}), err
}

// check returns the events that may be repeated, and calls skip for the others.
func (r *redo) check(
	ctx context.Context, events []*event.Envelope, skip func(e *event.Envelope, reason string),
) ([]*event.Envelope, error) {
	if len(events) == 0 {
		return nil, nil
	}

	refusals, err := r.engine.check(ctx, events)
	if err == nil && !r.withRejected {
		err = r.refuseRejected(ctx, events, refusals)
	}
	if err != nil {
		return nil, err
	}

	for e, reason := range refusals {
		skip(e, reason)
	}

	return slices.DeleteFunc(events, func(e *event.Envelope) bool { return refusals[e] != "" }), nil
}

// refuseRejected adds the events with a rejected command. Somebody may have acted on the rejection, and the command
// could be accepted now.
func (r *redo) refuseRejected(
	ctx context.Context, events []*event.Envelope, refusals map[*event.Envelope]string,
) error {
	chains := map[string][]*event.Envelope{}
	for _, e := range events {
		chains[e.ChainOrigin()] = append(chains[e.ChainOrigin()], e)
	}

	rejections, err := readstore.RejectionsInChains(ctx, r.admin.Store.Pool(), slices.Collect(maps.Keys(chains)))
	for _, rejection := range rejections {
		for _, e := range chains[rejection.Origin] {
			if refusals[e] == "" && r.engine.hasCaused(e, &rejection) {
				refusals[e] = fmt.Sprintf("its command %s was rejected (%s), and might be accepted now; --rejected "+
					"selects such events", rejection.Command, rejection.Code)
			}
		}
	}

	return err
}

var removalTypes = []string{personal.ForgottenType, aggregates.DeletedType}

// laterRemovals returns the Forgotten and Deleted events that follow some events in their streams, and are not among
// them. Without these, a redo could bring back data that the consumer has removed.
func (r *redo) laterRemovals(ctx context.Context, events []*event.Envelope) ([]*event.Envelope, error) {
	firstVersions := map[event.Address]event.Version{}
	included := map[string]bool{}
	for _, e := range events {
		firstVersions[e.Address()] = min(e.Version, cmp.Or(firstVersions[e.Address()], e.Version))
		included[e.IdempotencyKey()] = true
	}

	positions, err := readstore.EventsOfTypes(ctx, r.admin.Store.Pool(), slices.Collect(maps.Keys(firstVersions)),
		removalTypes...)
	if err != nil {
		return nil, err
	}

	removals, err := r.read(ctx, positions)
	return slices.DeleteFunc(removals, func(e *event.Envelope) bool {
		return e.Version < firstVersions[e.Address()] || included[e.IdempotencyKey()]
	}), err
}

// complete returns the events that may be repeated, together with their later removals.
func (r *redo) complete(
	ctx context.Context, events []*event.Envelope, skip func(e *event.Envelope, reason string),
) ([]*event.Envelope, error) {
	events, err := r.check(ctx, events, skip)
	if err != nil || len(events) == 0 {
		return nil, err
	}

	removals, err := r.laterRemovals(ctx, events)
	if err != nil {
		return nil, err
	}

	removals, err = r.check(ctx, removals, skip)
	return append(events, removals...), err
}
