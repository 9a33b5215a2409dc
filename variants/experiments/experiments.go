// Package experiments adds A/B tests of decisions on live traffic. An experiment assigns each unit (a customer, a
// stream or a user) to one of two variants of an aggregate's handlers (decider.Variant), and a sequential statistical
// test shows which variant has the better value of a metric.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/experiments.md for a guide. To compare variants on
// recorded history instead, use package compare.
package experiments

import (
	"context"
	_ "embed"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/domain"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/plancheck"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/results"
)

//go:embed routes.yaml
var routes string

// Part returns the part that adds experiments to an application: the aggregate type "experiment", its projection, the
// endpoints below /v1/experiments, and the subcommand `experiment`.
func Part() cqrsflow.Part {
	return app.FeaturePart(app.Feature{
		Name:       "experiments",
		Aggregates: []*aggregates.Type{aggregate},
		Consumers: func(p *app.Program, _ *config.Settings) []app.Consumer {
			return []app.Consumer{{Projection: projection(p.Open()), Kind: contract.Projection}}
		},
		Routes: routes,
		Commands: func(*app.Program) []app.Command {
			return []app.Command{
				{
					Name:    "experiment",
					Group:   "Variants",
					Help:    "Test variants on live traffic: define, start and stop experiments, and show results.",
					Grammar: new(newExperimentCmd()),
				},
			}
		},
		Start: func(p *app.Process) error {
			if p.Has(config.RoleAPI) {
				p.At(app.Serve, func(context.Context) error { return serve(p) })
			}

			return nil
		},
	})
}

// aggregate is the aggregate type "experiment".
var aggregate = aggregates.MustTypeOf(domain.Aggregate)

// projection returns the projection of experiments. It also reads the events of the other aggregate types that the API
// exposes, because an experiment can test their variants.
func projection(exposedTypes []*aggregates.Type) pgmodel.Projection {
	var others []string
	for _, t := range exposedTypes {
		if t != aggregate {
			others = append(others, t.Name)
		}
	}

	return results.Projection(aggregate, others...)
}

// serve adds experiments to the API. The API becomes ready only after it has read the running experiments, so that a
// restart does not change the variant of any unit.
func serve(process *app.Process) error {
	follower, err := assignments.New(assignments.Config{
		Kafka:      process.Kafka,
		Prefix:     process.Settings.General.Prefix,
		Experiment: aggregate,
		Types:      aggregates.ByName(process.Program.Types),
		Logger:     process.Log,
	})
	if err != nil {
		return err
	}

	process.Group.Go(lifecycle.Last, "experiments", follower.Run)
	process.Ops.Register("experiments", follower.Ready)
	exposedTypes := process.Program.Open()
	model := readstore.Model{Name: results.Name, Aggregates: projection(exposedTypes).Aggregates}
	process.API.MoreModels = append(process.API.MoreModels, model)
	reader := results.NewReader(process.Store.Pool())
	process.API.Endpoints = append(process.API.Endpoints, endpoints(model, reader, follower)...)
	process.API.Assigner = assigner{follower}
	process.API.Check = func(t *aggregates.Type, command any) *event.FieldError {
		if t != aggregate {
			return nil
		}

		return plancheck.CheckCommand(command, t.Codec, exposedTypes)
	}
	return nil
}

// assigner is the apicore.Assigner of the running experiments.
type assigner struct{ *assignments.Follower }

// Assign returns the assignment of a command in text form, or "" if no running experiment covers the command.
func (a assigner) Assign(aggregate string, units apicore.Units) string {
	return a.Follower.Assign(aggregate, func(kind string) string {
		switch kind {
		case experiment.Stream:
			return units.Stream
		case experiment.User:
			return units.User
		}

		return units.Customer()
	})
}
