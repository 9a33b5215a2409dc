package program

import (
	"slices"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Consumers returns all consumers of the "project" role: the consumers of the features, the built-in "history"
// projection, and the application's projections and subscribers. personalStores names the subscribers that store
// personal data in another release, and therefore skip no erasure in this one.
func (p *Program) Consumers(settings *config.Settings, personalStores ...string) (all []consumerserver.Definition) {
	for _, feature := range p.Features {
		if feature.Consumers != nil {
			all = append(all, feature.Consumers(p, settings)...)
		}
	}

	for _, projection := range slices.Insert(p.ReadModels(), 0, consumerserver.HistoryProjection()) {
		all = append(all, consumerserver.Definition{Projection: projection, Kind: consumerinfo.Projection})
	}

	for _, subscriber := range p.Subscribers {
		if slices.Contains(personalStores, subscriber.Name) {
			subscriber = subscriber.KeepingErasures(p.Types)
		}

		all = append(all, subscriber.Definition())
	}

	slices.SortStableFunc(all, func(a, b consumerserver.Definition) int {
		return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind)
	})
	return all
}

// kindOrder is the order of consumers. A search index comes after the projections whose rows it may copy.
var kindOrder = []consumerinfo.Kind{consumerinfo.Projection, consumerinfo.Subscriber, consumerinfo.Index}

// Verifiable returns the projections whose rows depend only on the events, so that they can be compared with the
// log.
func (p *Program) Verifiable(s *config.Settings) (out []readmodel.Projection) {
	for _, c := range p.Consumers(s) {
		if c.Kind == consumerinfo.Projection && !c.Unverifiable {
			out = append(out, c.Projection)
		}
	}

	return out
}

// StoredNames returns the names of all consumers of the "project" role that the program can have.
func (p *Program) StoredNames(s *config.Settings) (names []string) {
	for _, c := range p.Consumers(s) {
		names = append(names, c.Model.Name())
	}

	return names
}
