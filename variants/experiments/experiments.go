// Package experiments adds A/B tests of decisions on live traffic. An experiment assigns each unit (a customer, a
// stream or a user) to one of two variants of an aggregate's handlers (decider.Variant), and a statistical test
// shows which variant has the better value of a metric.
//
// See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/experiments.md for a guide. To compare variants on
// recorded history instead, use package compare.
package experiments

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/assignments"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/domain"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/plancheck"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/results"
)

// Part returns the part that adds experiments to an application: the aggregate type "experiment", its projection, the
// endpoints below /v1/experiments, and the subcommand `experiment`.
func Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:       "experiments",
		Aggregates: []*aggregates.Type{aggregate},
		Consumers: func(p *program.Program, _ *config.Settings) []consumerserver.Definition {
			return []consumerserver.Definition{{Projection: projection(p.Open()), Kind: consumerinfo.Projection}}
		},
		Endpoints:   endpoints(),
		Open:        open,
		CommandLine: program.CommandLineHooks{Commands: subcommands},
	})
}

// subcommands implements program.CommandLineHooks.Commands.
func subcommands(*program.Program) []program.Command {
	return []program.Command{
		{
			Name:    "experiment",
			Group:   "Variants",
			Help:    "Test variants on live traffic: define, start and stop experiments, and show results.",
			Grammar: new(newExperimentCmd()),
		},
	}
}

// aggregate is the aggregate type "experiment".
var aggregate = aggregates.MustTypeOf(domain.Aggregate)

// projection returns the projection of experiments. It also reads the events of the other aggregate types that the API
// exposes, because an experiment can test their variants.
func projection(exposedTypes []*aggregates.Type) readmodel.Projection {
	var others []string
	for _, t := range exposedTypes {
		if t != aggregate {
			others = append(others, t.Name)
		}
	}

	return results.Projection(aggregate, others...)
}

// open creates the follower of the experiments for the roles that need it: "api" assigns variants to commands, and
// "command" lets streams keep their variants.
func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	if !env.Has(config.RoleAPI) && !env.Has(config.RoleCommand) {
		return program.Extension{}, nil
	}

	follower, err := assignments.New(assignments.Config{
		Kafka:      env.Kafka,
		Prefix:     env.Settings.General.Prefix,
		Experiment: aggregate,
		Types:      aggregates.ByName(prog.Types),
		Logger:     env.Log,
	})
	if err != nil {
		return program.Extension{}, err
	}

	extension := program.Extension{Experiments: follower}
	// The process becomes ready only after it has read the experiments, so that a restart changes no unit's variant.
	extension.Connect = func(context.Context) (notes []string, err error) {
		env.Group.Go(lifecycle.Last, "experiments", follower.Run)
		env.Ops.Register("experiments", follower.Ready)
		return nil, nil
	}
	if env.Has(config.RoleAPI) {
		extension.Models = []readstore.Model{readModel(prog)}
		extension.Serve = func(_ context.Context, services *program.Services) (program.Served, error) {
			return serve(services, follower)
		}
	}

	return extension, nil
}

// readModel returns the projection of experiments, as queries see it.
func readModel(prog *program.Program) readstore.Model {
	return readstore.Model{Name: results.Name, Aggregates: projection(prog.Open()).Aggregates}
}

// serve adds experiments to the API, and stops them at their planned ends.
func serve(services *program.Services, follower *assignments.Follower) (program.Served, error) {
	queries, err := services.Queries()
	if err != nil {
		return program.Served{}, err
	}

	exposedTypes := services.Program.Open()
	reader := results.NewReader(services.Consumers.Store.Pool())
	var added api.Extensions
	added.Routes = table.Routes(handler{guard: services.Guard, queries: queries, reader: reader, follower: follower})
	added.Assigner = assigner{follower}
	added.Check = func(t *aggregates.Type, command any) *event.FieldError {
		if t != aggregate {
			return nil
		}

		return plancheck.CheckCommand(command, t.Codec, exposedTypes)
	}
	services.GoWhenReady("planned ends of experiments", func(ctx context.Context) {
		endExperiments(ctx, services, follower)
	})
	return program.Served{API: added}, nil
}

// assigner is the api.Assigner of the running experiments.
type assigner struct{ *assignments.Follower }

// Assign returns the assignment of a command in text form, or "" if no running experiment covers the command.
func (a assigner) Assign(aggregate string, units api.Units) string {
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
