// Package replies tells the services that publish commands to Kafka what has become of them. It copies the outcomes of
// a service's commands to that service's own topic, as JSON and without any state. So the service need not read the
// outcomes topics, which show the data of all senders.
//
// A reply is delivered at least once. A command that has neither a valid signature nor a trusted topic gets no reply,
// because its sender is not known.
// See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/service-authentication.md#give-the-service-a-reply-topic.
package replies

import (
	"context"
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Config configures the reply topics. If a field is not set, its value comes from its environment variable or from the
// configuration file.
type Config struct {
	// Topics contains an entry "SERVICE=TOPIC" for each service that gets replies. Write "TENANT/SERVICE=TOPIC" for a
	// service whose key belongs to one tenant. On real servers, cqrsflow does not create these topics.
	//
	// The role project logs a warning for each service of a trusted topic that has no entry. For this check, it also
	// needs the setting principal.trusted_topics, which the Helm chart passes to it.
	Topics []string `key:"replies.topics" help:"Reply topics of services, as SERVICE=TOPIC, or TENANT/SERVICE=TOPIC for the key of one tenant. All processes with the role project or api need the same value."`
}

// Part adds the replies feature, with the default configuration. It does nothing until a topic is set.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:      "replies",
		Consumers: consumersOf,
		Check:     check,
		Open:      open,
		Settings: config.Section{
			Title:  "Replies",
			About:  "The outcomes for services that publish commands to Kafka (replies.Part).",
			Struct: c,
		},
		CommandLine: program.CommandLineHooks{Doctor: doctor},
	})
}

func check(settings *config.Settings, _ bool) error {
	if _, err := parseRoutes(settings.General.Prefix, config.Of[Config](settings).Topics); err != nil {
		return settings.InvalidValue("replies.topics", err)
	}

	return nil
}

// routesOf returns no routes if the setting is invalid, which check reports.
func routesOf(settings *config.Settings) []route {
	routes, _ := parseRoutes(settings.General.Prefix, config.Of[Config](settings).Topics)
	return routes
}

// consumersOf returns a consumer for each service, so that one missing topic delays no other service. The consumers are
// projections, because repeating their work is harmless.
func consumersOf(_ *program.Program, settings *config.Settings) (all []consumerserver.Definition) {
	for _, to := range routesOf(settings) {
		all = append(all, consumerserver.Definition{
			Projection: readmodel.Projection{
				Model:        model{to.consumerName()},
				Sources:      []readmodel.Source{readmodel.Outcomes},
				AllOutcomes:  true,
				WantsOutcome: func(outcome *wire.Outcome) bool { return outcome.Service == to.service },
				Raw:          true,
			},
			Kind:         consumerinfo.Projection,
			Unverifiable: true,
			IsOptional:   true,
		})
	}

	return all
}

// open returns the writers of the consumers, and creates their topics in the embedded Kafka.
func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	routes := routesOf(env.Settings)
	warnOfServicesWithoutTopic(env, routes)
	sinks := map[string]consumerserver.Sink{}
	for _, to := range routes {
		sinks[to.consumerName()] = func(_ *postgres.Store, stored *postgres.Versions) rebuild.Store {
			out := &writer{kafka: env.Kafka, topic: to.topic, personalLogs: prog.PersonalLogs()}
			env.Group.Defer("producer of "+to.topic, out.close)
			return versions{Store: stored, writer: out}
		}
	}

	connect := func(ctx context.Context) ([]string, error) { return nil, createTopics(ctx, env, routes) }
	return program.Extension{Sinks: sinks, Connect: connect}, nil
}

// warnOfServicesWithoutTopic logs each service of a trusted topic that has no reply topic, because its clients would
// wait without an explanation. That is not an error, because a service may have no use for replies.
func warnOfServicesWithoutTopic(env *process.Env, routes []route) {
	principals := &env.Settings.Principals
	if !env.Has(config.RoleProject) || principals.TrustedTopics == config.DevTrustedTopics {
		return
	}

	trusted, _ := principals.Trusted() // The setting was validated when it was loaded.
	for _, service := range trusted.ServiceNames() {
		if !slices.ContainsFunc(routes, func(to route) bool { return to.service == service }) {
			env.Log.Warn("the service of a trusted topic has no reply topic, so it does not learn its outcomes",
				"setting", env.Settings.Name("replies.topics"), "missingEntry", service+"=TOPIC")
		}
	}
}

// createTopics creates the reply topics if Kafka is embedded.
func createTopics(ctx context.Context, env *process.Env, routes []route) error {
	if !env.Local || !env.Has(config.RoleProject) {
		return nil
	}

	for _, to := range routes {
		if err := env.CreateForeignTopic(ctx, to.topic, 1); err != nil {
			return err
		}
	}

	return nil
}

// doctor checks that the topics exist, and that the role "project" may write to them.
func doctor(ctx context.Context, _ *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	diagnosis := program.Diagnosis{Subject: "replies"}
	routes := routesOf(settings)
	if len(routes) == 0 || !process.HasRole(settings, config.RoleProject) {
		return program.Diagnosis{}, nil
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return diagnosis, err
	}
	defer client.Close()

	var problems []error
	for _, to := range routes {
		_, err := foreigntopic.Describe(ctx, client, to.topic, foreigntopic.Write)
		problems = append(problems, err)
	}

	return diagnosis, errors.Join(problems...)
}
