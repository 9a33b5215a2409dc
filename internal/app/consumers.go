package app

import (
	"context"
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

// Consumer is a consumer group of the role project. Its versions, offsets and parked events are in PostgreSQL, under
// the name of its Model.
type Consumer struct {
	pgmodel.Projection
	Kind Kind
	// Unverifiable rows do not depend on the events alone, so they cannot be compared with the log.
	Unverifiable bool
	// Off means that the settings do not ask for it. Its name stays taken.
	Off bool
	// Sink returns where events go, if not only into the tables of the Model. It may change the configuration of the
	// runners.
	Sink func(p *Process, recorded *pgstore.Versions, runners *runner.Config) rebuild.Store
}

// Consumers returns those of the features, the history, and those of the program.
func (p *Program) Consumers(s *config.Settings) (all []Consumer) {
	for _, f := range p.Features {
		if f.Consumers != nil {
			all = append(all, f.Consumers(p.Open(), p.Lists, s)...)
		}
	}

	for _, x := range append([]pgmodel.Projection{history.Projection()}, p.ReadModels()...) {
		all = append(all, Consumer{Projection: x, Kind: Rows})
	}

	for _, x := range p.Subscribers {
		all = append(all, Consumer{
			Projection: x.Projection,
			Kind:       Subscriber,
			Sink: func(p *Process, recorded *pgstore.Versions, runners *runner.Config) rebuild.Store {
				runners.Once = true
				runners.FromEnd = !x.FromStart
				runners.BatchRecords = subscribers.BatchRecords
				return subscribers.NewVersions(recorded, x.Spec, func(ctx context.Context) context.Context {
					return context.WithValue(ctx, appKey{}, p.app)
				})
			},
		})
	}

	// An index comes after the rows that it mirrors.
	slices.SortStableFunc(all, func(a, b Consumer) int {
		return slices.Index(order, a.Kind) - slices.Index(order, b.Kind)
	})
	return all
}

var order = []Kind{Rows, Subscriber, Index}

// Verifiable returns the projections whose rows depend on nothing but the events, so that they can be compared with the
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
