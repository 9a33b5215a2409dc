// Package experiments adds A/B tests of decisions on live traffic: some customers, streams or users get another variant
// of an aggregate's handlers (decider.Variant), and a sequential test tells which does better by a metric. It adds the
// aggregate "experiment", its read model, /v1/experiments, and the subcommand `experiment`. docs/experiments.md
// describes it. To compare variants on recorded history, see package compare.
package experiments

import (
	"context"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/experiments/internal/domain"
	"github.com/cqrsflow/cqrsflow/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/experiments/internal/plancheck"
	"github.com/cqrsflow/cqrsflow/experiments/internal/results"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"

	_ "embed"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

//go:embed routes.yaml
var routes string

// State is an experiment as GET /v1/experiments/{id} returns it. State.Plan.Variant computes the variant of a unit, as
// the servers do.
type State = experiment.State

// Report is the results of an experiment as GET /v1/experiments/{id}/results returns them.
type Report = experiment.Report

// Part adds experiments.
func Part() cqrsflow.Part {
	return app.FeaturePart[cqrsflow.Part](app.Feature{
		Name:       "experiments",
		Aggregates: []*aggregates.Type{aggregate},
		Consumers: func(open []*aggregates.Type, _ []*listing.Collection, _ *config.Settings) []app.Consumer {
			return []app.Consumer{{Projection: projection(open), Kind: app.Rows}}
		},
		Routes: routes,
		Commands: func(*app.Program) []app.Command {
			return []app.Command{
				{
					Name:    "experiment",
					Group:   "Variants",
					Help:    "Try variants on live traffic: define, start, look at results, stop.",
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

var aggregate = aggregates.MustTypeOf(domain.Aggregate)

// projection returns the projection of experiments and of all aggregate types whose variants can be tried.
func projection(open []*aggregates.Type) pgmodel.Projection {
	var others []string
	for _, t := range open {
		if t != aggregate {
			others = append(others, t.Name)
		}
	}

	return results.Projection(aggregate, others...)
}

// serve adds experiments to the API. That is ready only when it knows the running ones, so that a restart does not
// change any unit's variant.
func serve(p *app.Process) error {
	f, err := assignments.New(assignments.Config{
		Kafka:      p.Kafka,
		Prefix:     p.Settings.General.Prefix,
		Experiment: aggregate,
		Tried:      program.ByName(p.Program.Types),
		Logger:     p.Log,
	})
	if err != nil {
		return err
	}

	p.Group.Go(lifecycle.Last, "experiments", f.Run)
	p.Ops.Register("experiments", f.Ready)
	open := p.Program.Open()
	model := readstore.Model{Name: results.Name, Aggregates: projection(open).Aggregates}
	p.API.MoreModels = append(p.API.MoreModels, model)
	p.API.Endpoints = append(p.API.Endpoints, endpoints(model, results.NewReader(p.Store.Pool()), f)...)
	p.API.Assigner = assigner{f}
	p.API.Check = func(t *aggregates.Type, command any) *event.FieldError {
		if t != aggregate {
			return nil
		}

		return plancheck.UnknownIn(command, t.Codec, open)
	}
	return nil
}

// assigner is the api.Assigner of the running experiments.
type assigner struct{ *assignments.Follower }

func (a assigner) Assign(aggregate string, of api.Units) string {
	return a.Follower.Assign(aggregate, func(kind string) string {
		switch kind {
		case experiment.Stream:
			return of.Stream
		case experiment.User:
			return of.User
		}

		return of.Customer()
	})
}
