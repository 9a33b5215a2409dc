package app

import (
	"context"
	"slices"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/history"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/subscribers"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

// Consumer is a projection, a search index or a subscriber. The "project" role runs it. Its versions, offsets and dead
// letters are in PostgreSQL, under the name of its Model.
type Consumer struct {
	pgmodel.Projection
	Kind contract.Kind
	// Unverifiable means that the rows depend on more than the events, so they cannot be compared with the log.
	Unverifiable bool
	// StoresPersonalData is subscriber.Spec.StoresPersonalData.
	StoresPersonalData bool
	// IsOptional means that no request needs the consumer, so that a process is ready without it.
	IsOptional bool
	// Off means that the settings disable the consumer. Its name stays reserved.
	Off bool
	// Sink returns the store that receives the events. It is nil if the events go only into the tables of the Model.
	// The parameter versions is the consumer's state in PostgreSQL. Sink may change runnerConfig.
	Sink func(p *Process, versions *pgstore.Versions, runnerConfig *runner.Config) rebuild.Store
	// Verify compares a search index with its lists. It is nil for other consumers.
	Verify func(ctx context.Context, store *pgstore.Store, progress func(done, total int64)) (pgstore.Comparison, error)
}

// IsIndex reports whether the consumer keeps its documents outside of PostgreSQL.
func (c Consumer) IsIndex() bool { return c.Kind == contract.Index }

// Consumers returns all consumers of the "project" role: the consumers of the features, the built-in "history"
// projection, and the application's projections and subscribers.
func (p *Program) Consumers(settings *config.Settings) []Consumer {
	return p.consumersKeepingErasures(settings, nil)
}

// consumersKeepingErasures is like Consumers, but the subscribers that personalStores names skip no erasure.
func (p *Program) consumersKeepingErasures(settings *config.Settings, personalStores []string) (all []Consumer) {
	for _, feature := range p.Features {
		if feature.Consumers != nil {
			all = append(all, feature.Consumers(p, settings)...)
		}
	}

	all = append(all, Consumer{Projection: history.Projection(), Kind: contract.Projection})
	for _, projection := range p.ReadModels() {
		all = append(all, Consumer{Projection: projection, Kind: contract.Projection})
	}

	for _, subscriber := range p.Subscribers {
		if slices.Contains(personalStores, subscriber.Name) {
			subscriber = subscriber.KeepingErasures(p.Types)
		}

		all = append(all, Consumer{
			Projection:         subscriber.Projection,
			Kind:               contract.Subscriber,
			StoresPersonalData: subscriber.StoresPersonalData,
			Sink: func(process *Process, versions *pgstore.Versions, runnerConfig *runner.Config) rebuild.Store {
				runnerConfig.Once = true
				runnerConfig.Purpose = personal.ForEffects
				runnerConfig.FromEnd = subscriber.BeginAt == consumers.End
				runnerConfig.CheckPause = process.DatabaseAndPauseCheck(subscriber.Name)
				runnerConfig.BatchRecords = subscribers.BatchRecords
				return subscribers.NewVersions(versions, subscribers.Subscriber{
					Spec:           subscriber.Spec,
					CheckPause:     runnerConfig.CheckPause,
					HandlerContext: process.WithApp,
					Aggregates:     runnerConfig.Aggregates,
					Cipher:         runnerConfig.Cipher,
					Queue:          process.consumers.Queue,
					Client:         process.Client,
					IsPaused:       func() bool { return process.IsPaused(subscriber.Name) },
					Log:            process.Log,
				})
			},
		})
	}

	slices.SortStableFunc(all, func(a, b Consumer) int {
		return slices.Index(kindOrder, a.Kind) - slices.Index(kindOrder, b.Kind)
	})
	return all
}

// kindOrder is the order of consumers. A search index comes after the projection whose rows it copies.
var kindOrder = []contract.Kind{contract.Projection, contract.Subscriber, contract.Index}

// Verifiable returns the projections whose rows depend only on the events, so that they can be compared with the
// log.
func (p *Program) Verifiable(s *config.Settings) (out []pgmodel.Projection) {
	for _, c := range p.Consumers(s) {
		if c.Kind == contract.Projection && !c.Unverifiable {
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

// ModelsOf returns the read models of consumers.
func ModelsOf(stored []Consumer) (out []pgmodel.ReadModel) {
	for _, c := range stored {
		out = append(out, c.Model)
	}

	return out
}
