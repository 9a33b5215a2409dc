package app

import (
	"context"
	"errors"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// start starts the roles of the process, from the servers to the public port. Each constructor gets the results of
// earlier ones. From step 3 on, a constructor is called again while a server is unavailable.
//
// The caller must wait for the group, even after an error.
func (a *App) start(ctx context.Context, group *lifecycle.Group) (*system, error) {
	prog := a.program

	// 1. The ports and the embedded servers. All ports come first, so that the user learns at once about all that are
	// in use, and before anything has started.
	host, err := a.newHost(group)
	if err != nil {
		return nil, err
	}

	ports, portsErr := openPorts(host)
	servers, featuresErr := prepareFeatures(prog, host)
	if err := errors.Join(portsErr, featuresErr); err != nil {
		return nil, err
	}

	serverNotes, err := servers.start(ctx)
	if err != nil {
		return nil, err
	}

	// 2. What all roles share: the operations port, the Kafka client and the policies. Then the features, such as the
	// vault of personal data. A mistake in a file is reported here, before any role starts.
	measured := newProcessMetrics()
	env, err := a.newEnv(ctx, host, ports, measured)
	if err != nil {
		return nil, err
	}

	features, err := openFeatures(ctx, prog, env)
	if err != nil {
		return nil, err
	}

	// 3. The log: its topics and its schemas must fit the program. Then the tables and topics of the features.
	// Finally, the program must compute the same from the events as the release that has stored the data.
	verified, err := a.verifyLog(ctx, env, measured)
	if err != nil {
		return nil, err
	}

	connectNotes, err := features.connect(ctx, env)
	if err != nil {
		return nil, err
	}

	uncomparedLogs, err := a.checkVersionsAtStart(ctx, env, features)
	if err != nil {
		return nil, err
	}

	// 4. The consumer groups. They are opened before the processor starts, because their checkpoints can reveal that
	// the log has lost records.
	groups, err := retry(ctx, env, func() (*consumerserver.Groups, error) {
		return consumerserver.Open(ctx, env, a.consumersConfig(verified, features))
	})
	if err != nil {
		return nil, err
	}

	// The publisher connects later. It is created now so that it is closed after the consumers, which may use it.
	publisher, err := producerserver.LazyPublisher(env, prog.Names(), groups.Monitor)
	if err != nil {
		return nil, err
	}

	if err := watchServers(env, groups.Store); err != nil {
		return nil, err
	}

	// 5. The roles "command", "project" and "react".
	if env.Has(config.RoleCommand) {
		role := producerserver.Config{
			Logs:           prog.Logs,
			Topics:         verified.topics,
			TopicIDs:       verified.topicIDs,
			Vault:          features.vault,
			Experiments:    features.experiments,
			UncomparedLogs: uncomparedLogs,
		}
		if err := retryStep(ctx, env, func() error { return startProcessor(ctx, env, role) }); err != nil {
			return nil, err
		}
	}

	warnIfSubscribersCannotSign(prog, env)
	groups.Start()

	// 6. The publisher, which sends commands, and the read side, which runs queries.
	// If no role publishes for its callers, the application's first command starts the publisher.
	if process.PublishesCommands(env.Settings) {
		if _, err := retry(ctx, env, func() (*producerserver.Publisher, error) { return publisher(ctx) }); err != nil {
			return nil, err
		}
	}

	searcher := features.searcher(groups.Store)
	database := databaseOf(env, groups.Store)
	queries := a.lazyQueries(ctx, env, database, features, searcher, publisher)

	// 7. The work of the features, which can use all three stages.
	public, err := a.newPublicPort(env, ports, features.verifiers)
	if err != nil {
		return nil, err
	}

	services := &program.Services{
		Env:        env,
		Program:    prog,
		App:        a,
		Senders:    a.newSenders(host, env.CommandKeys, publisher),
		Consumers:  groups,
		Effects:    prog.Effects(verified.personalStores...),
		Queries:    queries,
		Vault:      features.vault,
		Searcher:   searcher,
		PublicPort: public,
	}
	served, err := features.serve(ctx, services)
	if err != nil {
		return nil, err
	}

	// 8. The role "api".
	backends := served.backends
	if env.Has(config.RoleAPI) {
		httpAPI, err := a.startAPI(ctx, services, served.api)
		if err != nil {
			return nil, err
		}

		backends[config.RoleAPI] = httpAPI
	}

	// 9. The front: the gateway or a plain router on the public port, and the API for operators on the other port.
	handler, err := features.front(ctx, services, backends)
	if err != nil {
		return nil, err
	}

	forOperators := consumerserver.HTTPConfig{Admin: groups.Admin, Monitor: groups.Monitor, Aggregates: prog.Open()}
	if err := consumerserver.MountOnOperationsPort(env.Ops, forOperators, env.Log); err != nil {
		return nil, err
	}

	system := &system{
		Services: services,
		stages: &stages{
			program:    prog,
			senders:    services.Senders,
			queries:    queries,
			guard:      env.Guard,
			cipher:     features.vault,
			database:   database,
			customPool: lazyCustomPool(host),
		},
		backends:       backends,
		handler:        handler,
		opsURL:         baseURL(ports.ops.Addr().String()),
		notes:          slices.Concat(serverNotes, features.notes, connectNotes),
		finishers:      served.finishers,
		schemaRegistry: features.schemaRegistry,
	}
	return system, system.serve(ports)
}

// consumersConfig describes the consumers of the program, with the stores and clients that features provide for them.
func (a *App) consumersConfig(verified verifiedLog, features *features) consumerserver.Config {
	prog := a.program
	return consumerserver.Config{
		Logs:             prog.Logs,
		BuiltInLogs:      prog.BuiltIn,
		NewLogs:          verified.newLogs,
		Topics:           verified.topics,
		TopicIDs:         verified.topicIDs,
		Definitions:      prog.Consumers(a.settings, verified.personalStores...),
		Sinks:            features.sinks,
		Reactors:         prog.Reactors,
		Names:            prog.ConsumerNames(a.settings),
		NamesWithEffects: prog.NamesWithEffects(),
		OnDatabaseLoss:   prog.OnDatabaseLoss(),
		Cipher:           features.vault,
		SchemaRegistry:   features.schemaRegistry,
		HandlerContext:   a.AsApplication,
	}
}

// startProcessor starts the role "command".
func startProcessor(ctx context.Context, env *process.Env, role producerserver.Config) error {
	if env.Local {
		if err := refuseLosses(ctx, role.Topics, env.Settings); err != nil {
			return err
		}
	}

	return producerserver.Start(ctx, env, role)
}

// newSenders returns the senders that prepare and sign commands for a publisher.
func (a *App) newSenders(
	host *process.Host, keys *signature.Keyring, publisher producerserver.PublisherFunc,
) producerserver.Senders {
	commandPreparer := preparer.New(a.program.Prepares, a.newContext, host.Log)
	commandPreparer.ExplainsFailures = host.ExplainsFailures()
	return producerserver.Senders{
		Publisher: publisher,
		Preparer:  commandPreparer,
		Signer:    func(as principal.Principal) *signature.Signer { return host.SignerWith(keys, as) },
	}
}

// serve serves the public port, and reports that the process has started.
func (s *system) serve(ports *ports) error {
	attrs := []any{"roles", strings.Join(s.Settings.Roles.Roles, ",")}
	if ports.public != nil { // Otherwise the application serves the handler, or no role is public.
		if err := ports.servePublic(s.Host, s.handler); err != nil {
			return err
		}

		attrs = append(attrs, "http", ports.public.Addr().String())
	}

	if s.Local {
		if err := s.writeDevFile(); err != nil {
			return err
		}
	}

	s.Ops.Started()
	s.Log.Info("started", attrs...)
	return nil
}
