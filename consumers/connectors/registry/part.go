// Package registry connects inbound and outbound topics to a schema registry with Confluent's API. The values of their
// records are Avro, protobuf or JSON in Confluent's framing.
//
// Add [Part] to the application, create a [Format], and pass the Format to inbound.Registered or outbound.Registered.
// [Protobuf] returns the Format for a protobuf message. The other formats are in the packages avro and jsonschema, so
// that only the programs that use a format link its library.
//
// While the registry is unavailable or rejects the credentials, records and events wait. A record with an unknown or
// incompatible schema, or with a wrong body, becomes a dead letter. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/external-topics.md#use-a-schema-registry.
package registry

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// Config configures the registry. If a field is not set, its value comes from its environment variable or from the
// configuration file. See https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
//
// These settings are independent of [cqrsflow.Config.SchemaRegistry], which registers the schemas of the log.
type Config struct {
	// URL is the base URL of the registry's API, such as "http://registry:8081". The roles "api" and "react" need it.
	// With the embedded Kafka it is optional, and the topics that use the registry wait without it.
	//
	// If the registry has contexts, the schema of an inbound record is looked up in the context of the subject
	// "<topic>-value". For a topic with other subjects, end the URL with "/contexts/.NAME".
	URL string `key:"foreign_registry.url" format:"http" help:"Base URL of the registry's API, such as http://registry:8081. The roles 'api' and 'react' need it."`
	// Username is the user name for basic authentication. By default, requests have no credentials.
	Username string `key:"foreign_registry.username" help:"User name for the registry."`
	// Password is the password for basic authentication.
	Password string `key:"foreign_registry.password" secret:"true" help:"Password for the registry."`
	// Register lets outbound topics register their schemas. By default, the registry is only read, and an outbound
	// topic waits until somebody else has registered its schemas.
	Register bool `key:"foreign_registry.register" help:"Let outbound topics register their schemas. Otherwise the registry is only read, and an outbound topic waits until its schemas are registered."`
}

// Part adds the registry, with the settings from the environment or the configuration file. The application starts even
// while the registry is unavailable. Package cqrsflowtest replaces the registry with one in memory.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name:    serde.Feature,
		Check:   check,
		Prepare: prepare,
		Open:    open,
		Settings: config.Section{
			Title: "Schema registry of foreign topics",
			About: "The registry with the schemas of inbound and outbound topics (registry.Part). See " +
				"docs/guides/external-topics.md#use-a-schema-registry.",
			Struct: c,
		},
	})
}

// check implements program.Feature.Check.
func check(settings *config.Settings, local bool) error {
	if local || !process.HasRole(settings, config.RoleAPI, config.RoleReact) {
		return nil
	}

	return settings.RequireKeys("a program with registry.Part", "foreign_registry.url")
}

// prepare implements program.Feature.Prepare.
func prepare(_ *program.Program, host *process.Host) (program.StartServers, error) {
	_, err := newClient(host.Settings)
	return nil, err
}

// open implements program.Feature.Open.
func open(_ context.Context, _ *program.Program, env *process.Env) (program.Extension, error) {
	client, err := newClient(env.Settings)
	return program.Extension{SchemaRegistry: client}, err
}

// newClient does not contact the registry.
func newClient(settings *config.Settings) (*serde.Client, error) {
	cfg := config.Of[Config](settings)
	return serde.NewClient(serde.Config{
		URL:      cfg.URL,
		Username: cfg.Username,
		Password: cfg.Password,
		Register: cfg.Register,
		Section:  "foreign_registry",
	})
}
