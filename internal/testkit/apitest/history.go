package apitest

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// History is a history that a test fills. Every stream has the same events, outcome and state.
type History struct {
	StoredEvents   []readstore.Event
	More           bool
	After          event.Version
	RelatedRequest []string // the latest request: correlation ID, cursor, aggregate types
	StoredOutcome  wire.Outcome
	Snapshot       aggregates.Snapshot
	StateAt        readstore.At
	Err            error
}

// Events records the version in After, and returns StoredEvents.
func (h *History) Events(
	_ context.Context,
	_ string,
	_ event.StreamID,
	after event.Version,
	_ int,
) ([]readstore.Event, bool, error) {
	h.After = after
	return h.StoredEvents, h.More, h.Err
}

// LastPage returns the beginning of the stream.
func (h *History) LastPage(context.Context, string, event.StreamID, event.Version, int) (event.Version, error) {
	return 0, h.Err
}

// IsDeleted reports false.
func (h *History) IsDeleted(context.Context, string, event.StreamID) (bool, error) {
	return false, h.Err
}

// Outcomes returns StoredOutcome if it matches the filters.
func (h *History) Outcomes(
	_ context.Context,
	_ string,
	_ event.StreamID,
	kinds []event.Kind,
	before int64,
	limit int,
	sender string,
) (out []wire.Outcome, more bool, err error) {
	o := h.StoredOutcome
	if sender != "" && o.Principal != sender && len(o.Events) == 0 {
		return nil, false, h.Err
	}
	if h.Err != nil || kinds != nil && !slices.Contains(kinds, o.Kind) || before <= o.CommandOffset {
		return nil, false, h.Err
	}

	return []wire.Outcome{o}, limit == 1, nil
}

// Outcome returns StoredOutcome.
func (h *History) Outcome(context.Context, string, event.StreamID, readstore.Attempt, string) (wire.Outcome, error) {
	return h.StoredOutcome, h.Err
}

// Summary returns totals without numbers for the requested types.
func (h *History) Summary(_ context.Context, types []*aggregates.Type) (summary readstore.Summary, _ error) {
	for _, typ := range types {
		summary.Totals = append(summary.Totals, readstore.Totals{Aggregate: typ.Name})
	}

	return summary, nil
}

// Refusals finds none.
func (h *History) Refusals(context.Context, readstore.RefusalFilter) (readstore.Refusals, error) {
	return readstore.Refusals{}, h.Err
}

// RefusedCommands returns StoredOutcome if it has the ID and was refused.
func (h *History) RefusedCommands(_ context.Context, id string, _ []string) ([]wire.Outcome, error) {
	if h.StoredOutcome.CommandID != id || h.StoredOutcome.Kind == event.Accepted {
		return nil, nil
	}

	return []wire.Outcome{h.StoredOutcome}, nil
}

// Related records the request in RelatedRequest, and returns StoredEvents.
func (h *History) Related(
	_ context.Context,
	correlation string,
	aggregates []string,
	cursor string,
	limit int,
) (readstore.Page[readstore.Event], error) {
	h.RelatedRequest = append([]string{correlation, cursor}, aggregates...)
	return readstore.Page[readstore.Event]{Items: h.StoredEvents, Cursor: "next"}, h.Err
}

// NewestRelated is like Related.
func (h *History) NewestRelated(
	ctx context.Context, correlation string, aggregates []string, cursor string, limit int,
) (readstore.Page[readstore.Event], error) {
	return h.Related(ctx, correlation, aggregates, cursor, limit)
}

// Followed finds no outcomes.
func (h *History) Followed(context.Context, wire.Outcome, []string) ([]wire.Outcome, error) {
	return nil, h.Err
}

// State records the point in StateAt, and returns Snapshot.
func (h *History) State(_ context.Context, _ string, _ event.StreamID, at readstore.At) (aggregates.Snapshot, error) {
	h.StateAt = at
	return h.Snapshot, h.Err
}
