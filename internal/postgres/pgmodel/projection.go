package pgmodel

import (
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// Projection is a read model, and the events that it reads.
type Projection struct {
	Model ReadModel
	// Aggregates are the aggregate types, or whole boundaries, to read; none means all those of the base configuration,
	// see Config.
	Aggregates []string
	// Wants, Only, Sources and Raw are the fields of runner.Config.
	Wants   map[string][]string
	Only    func(*event.Envelope) bool
	Sources []runner.Source
	Raw     bool
}

// Config returns the configuration of the projection's runners, without Version and Sink. base has what all
// projections share: Prefix, Client, Aggregates, limits, Logger and OnBatch. Aggregates that the projection does not
// read are left out.
func (p Projection) Config(base runner.Config) (runner.Config, error) {
	base.Name = p.Model.Name()
	base.Wants = p.Wants
	base.Filter = p.Only
	base.Sources = p.Sources
	base.Raw = p.Raw
	_, parallel := p.Model.(Parallel)
	base.Ordered = !parallel
	if len(p.Aggregates) > 0 {
		all := base.Aggregates
		base.Aggregates = maps.Clone(all)
		clear(base.Aggregates)
		some := false // of a boundary's types
		for _, name := range p.Aggregates {
			log := aggregates.LogOf(slices.Collect(maps.Values(all)), name)
			if log == nil {
				return base, fmt.Errorf("%w: projection %s reads the aggregate type %s, which is not registered",
					event.ErrConfig, base.Name, name)
			}

			base.Aggregates[log.Name] = log
			some = some || log.Name != name
		}

		if some {
			base.Filter = func(e *event.Envelope) bool {
				return (slices.Contains(p.Aggregates, e.Aggregate) || slices.Contains(p.Aggregates, e.Boundary)) &&
					(p.Only == nil || p.Only(e))
			}
		}
	}

	return base, nil
}
