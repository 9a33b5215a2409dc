package runner

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// ConfigOf returns the configuration of a projection's runners, without Version and Sink. base contains the fields that
// all projections share: Prefix, Client, Aggregates, limits, Logger and OnBatch. Aggregates that the projection does
// not read are left out.
func ConfigOf(p readmodel.Projection, base Config) (Config, error) {
	base.Name = p.Model.Name()
	base.Wants = p.Wants
	base.Filter = p.Filter
	base.AllOutcomes = p.AllOutcomes
	base.WantsOutcome = p.WantsOutcome
	base.Sources = p.Sources
	base.Raw = p.Raw
	base.OwnsBodies = p.OwnsBodies
	base.WithoutPersonalData = p.WithoutPersonalData
	base.Coalesces = p.Coalesces
	base.BatchRecords = cmp.Or(base.BatchRecords, p.BatchRecords)
	base.Ordered = !readmodel.IsParallel(p.Model)
	if len(p.Aggregates) == 0 {
		return base, nil
	}

	registered := slices.Collect(maps.Values(base.Aggregates))
	base.Aggregates = map[string]*aggregates.Type{}
	readsPartOfBoundary := false
	for _, name := range p.Aggregates {
		log := aggregates.LogOf(registered, name)
		if log == nil {
			return base, fmt.Errorf("%w: projection %s reads the aggregate type %s, which is not registered",
				event.ErrConfig, base.Name, name)
		}

		base.Aggregates[log.Name] = log
		if log.Name != name {
			readsPartOfBoundary = true
		}
	}

	// The topic of a boundary also contains the events of its other aggregate types.
	if readsPartOfBoundary {
		base.Filter = func(e *event.Envelope) bool {
			selected := slices.Contains(p.Aggregates, e.Aggregate) || slices.Contains(p.Aggregates, e.Boundary)
			return selected && (p.Filter == nil || p.Filter(e))
		}
	}

	return base, nil
}
