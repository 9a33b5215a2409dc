package app

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/history"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/runner/subscribers"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

// Kind is what a consumer does with events.
type Kind = consumeradmin.Kind

// The kinds of consumers. Package consumeradmin describes them.
const (
	Rows       = consumeradmin.Rows
	Index      = consumeradmin.Index
	Subscriber = consumeradmin.Subscriber
)

// Consumer is a consumer group of the "project" role. Its versions, offsets and dead letters are in PostgreSQL, under
// the name of its Model.
type Consumer struct {
	pgmodel.Projection
	Kind Kind
	// Unverifiable means that the rows depend on more than the events, so they cannot be compared with the log.
	Unverifiable bool
	// Off means that the settings disable the consumer. Its name stays reserved.
	Off bool
	// Sink returns the store that receives the events. It is nil if the events go only into the tables of the Model.
	// The parameter versions is the consumer's state in PostgreSQL. Sink may change runnerConfig.
	Sink func(p *Process, versions *pgstore.Versions, runnerConfig *runner.Config) rebuild.Store
}

// Consumers returns all consumers of the "project" role: the consumers of the features, the built-in "history"
// projection, and the application's projections and subscribers.
func (p *Program) Consumers(settings *config.Settings) (all []Consumer) {
	for _, feature := range p.Features {
		if feature.Consumers != nil {
			all = append(all, feature.Consumers(p.Open(), p.Lists, settings)...)
		}
	}

	all = append(all, Consumer{Projection: history.Projection(), Kind: Rows})
	for _, projection := range p.ReadModels() {
		all = append(all, Consumer{Projection: projection, Kind: Rows})
	}

	for _, subscriber := range p.Subscribers {
		all = append(all, Consumer{
			Projection: subscriber.Projection,
			Kind:       Subscriber,
			Sink: func(process *Process, versions *pgstore.Versions, runnerConfig *runner.Config) rebuild.Store {
				runnerConfig.Once = true
				runnerConfig.FromEnd = !subscriber.FromStart
				runnerConfig.BatchRecords = subscribers.BatchRecords
				return subscribers.NewVersions(versions, subscriber.Spec, process.WithApp)
			},
		})
	}

	slices.SortStableFunc(all, func(a, b Consumer) int {
		return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind)
	})
	return all
}

// kindOrder is the order of consumers. A search index comes after the projection whose rows it copies.
var kindOrder = []Kind{Rows, Subscriber, Index}

// Verifiable returns the projections whose rows depend only on the events, so that they can be compared with the
// log.
func (p *Program) Verifiable(s *config.Settings) (out []pgmodel.Projection) {
	for _, c := range p.Consumers(s) {
		if c.Kind == Rows && !c.Unverifiable {
			out = append(out, c.Projection)
		}
	}

	return out
}

// ConsumerNames returns the names of all consumers that the program can have.
func (p *Program) ConsumerNames(s *config.Settings) (names []string) {
	for _, c := range p.Consumers(s) {
		names = append(names, c.Model.Name())
	}

	return names
}

// ModelsOf returns the read models of consumers.
func ModelsOf(consumers []Consumer) (out []pgmodel.ReadModel) {
	for _, c := range consumers {
		out = append(out, c.Model)
	}

	return out
}
