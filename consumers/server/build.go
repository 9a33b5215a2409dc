package server

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Build fills the read models that this release needs, while another release still runs. It runs no consumer with
// effects, and never switches readers; see rebuild.Build. Call it instead of Start, in a process with the role
// "project".
func (g *Groups) Build(ctx context.Context) error {
	var drivers []*rebuild.Driver
	for _, consumer := range g.Versioned() {
		if consumer.Kind().IsReadModel() {
			drivers = append(drivers, consumer.Driver)
		}
	}

	// An index cannot advance while one of its lists is paused.
	sources := map[string][]string{}
	for _, definition := range g.enabled() {
		if index, ok := definition.Model.(readmodel.SearchIndex); ok {
			sources[index.Name()] = index.Sources()
		}
	}

	isPaused := func(name string) bool { return g.IsPaused(name) || slices.ContainsFunc(sources[name], g.IsPaused) }
	return rebuild.Build(ctx, drivers, isPaused)
}
