package postgres

import (
	"fmt"
	"maps"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// Projection is a read model, and the events that it reads.
type Projection struct {
	Model ReadModel
	// Aggregates are the aggregate types to read; none means all those of the base configuration, see Config.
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
	base.Name, base.Wants, base.Only, base.Sources, base.Raw = p.Model.Name(), p.Wants, p.Only, p.Sources, p.Raw
	_, parallel := p.Model.(Parallel)
	base.Ordered = !parallel
	if len(p.Aggregates) > 0 {
		all := base.Aggregates
		base.Aggregates = maps.Clone(all)
		clear(base.Aggregates)
		for _, name := range p.Aggregates {
			if all[name] == nil {
				return base, fmt.Errorf("%w: projection %s reads the aggregate type %s, which is not registered", event.ErrConfig, base.Name, name)
			}
			base.Aggregates[name] = all[name]
		}
	}
	return base, nil
}
