package app

import (
	"context"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/app/apiserver"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/documents"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// startAPI starts the "api" role, and returns its HTTP API for commands and queries. The role also runs the deadlines
// and the application's workers.
func (a *App) startAPI(
	ctx context.Context, services *program.Services, extensions api.Extensions,
) (*apiserver.API, error) {
	cfg, err := a.apiConfig(ctx, services)
	if err != nil {
		return nil, err
	}

	cfg.Extensions = extensions
	handler, err := apiserver.New(cfg)
	if err != nil {
		return nil, err
	}

	warnOfDeniedPublicQueries(a.program, services.Env)

	groups := services.Consumers
	groups.StartDeadlines(a.program.Deadlines, services.Senders.ForService(consumerserver.ReactorService).Do)
	services.Group.Go(lifecycle.Last, "pipeline", func(ctx context.Context) error {
		return groups.Monitor.Run(ctx, cfg.Reads.Progress())
	})
	return handler, startWorkers(services)
}

// apiConfig returns the configuration of the HTTP API, without the extensions of features.
func (a *App) apiConfig(ctx context.Context, services *program.Services) (apiserver.Config, error) {
	prog := a.program
	routes, err := a.routesConfig(services.Env)
	if err != nil {
		return apiserver.Config{}, err
	}

	queries, err := services.Queries()
	if err != nil {
		return apiserver.Config{}, err
	}

	publisher, err := services.Senders.Publisher(ctx)
	if err != nil {
		return apiserver.Config{}, err
	}

	maxBody := int64(a.settings.Roles.MaxBody)
	return apiserver.Config{
		Aggregates:       prog.Open(),
		Topics:           describeTopics(prog.Logs, a.settings.General.Prefix),
		Comments:         prog.Comments,
		Composites:       prog.Composites,
		CustomRoutes:     routes,
		FeatureEndpoints: prog.FeatureEndpoints(),
		Guard:            services.Guard,
		Reads:            queries,
		Commands:         publisher,
		Signer:           services.Signer(principal.Principal{Kind: principal.Service}),
		Preparer:         services.Senders.Preparer,
		Admin:            services.Consumers.Admin,
		Monitor:          services.Consumers.Monitor,
		Authenticate:     services.Authenticate,
		ForeignLogin:     services.Login != nil,
		Proxies:          services.Proxies(),
		Streams:          services.Streams,
		MaxBody:          maxBody,
		MaxBatchBody:     max(api.DefaultMaxBatchBody, maxBody),
		MaxCommand:       maxsize.Command(int(a.settings.Processor.EventBytes)),
		Reactions: func(e *event.Envelope) []string {
			return consumerserver.ReactionIDs(prog.Reactors, prog.Deadlines, e)
		},
		Now:    services.Now,
		Tracer: services.Tracer,
		Logger: services.Log,
	}, nil
}

// describeTopics returns the topics of the logs, for the AsyncAPI document.
func describeTopics(logs []*aggregates.Type, prefix string) (all []documents.Topics) {
	for _, log := range logs {
		names := topology.TopicsOf(prefix, log.Name)
		all = append(all, documents.Topics{
			Type:     log,
			Commands: names.Commands,
			Events:   names.Events,
			Outcomes: names.Outcomes,
		})
	}

	return all
}
