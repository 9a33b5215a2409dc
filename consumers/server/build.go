package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Build fills the read models that this release needs, while another release still runs. It runs no consumer with
// effects, and never switches readers; see rebuild.Build. Call it instead of Start, in a process with the role
// "project".
func (g *Groups) Build(ctx context.Context) error {
	var drivers []*rebuild.Driver
	for _, consumer := range g.Versioned() {
		// The optional projections send replies, which are effects.
		if consumer.Kind() == consumerinfo.Index || (consumer.Kind().IsReadModel() && !consumer.IsOptional) {
			drivers = append(drivers, consumer.Driver)
		}
	}

	return rebuild.Build(ctx, drivers, g.isBuildPaused)
}

// isBuildPaused reports whether a pause keeps a read model from being built. It returns an error if the new processes
// would wait for that read model nevertheless.
func (g *Groups) isBuildPaused(name string) (bool, error) {
	if g.IsPaused(name) {
		return true, nil
	}

	definitions := g.enabled()
	definition := definitions[slices.IndexFunc(definitions, func(d Definition) bool { return d.Model.Name() == name })]
	index, isIndex := definition.Model.(readmodel.SearchIndex)
	if !isIndex {
		return false, nil
	}

	paused := slices.IndexFunc(index.Sources(), g.IsPaused)
	if paused < 0 || definition.IsOptional {
		return paused >= 0, nil
	}

	return false, fmt.Errorf("its list %s is paused: resume the list, or pause the index, too", index.Sources()[paused])
}
