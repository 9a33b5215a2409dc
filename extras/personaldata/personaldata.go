// Package personaldata encrypts the personal data in events, so that it can be erased from a log that never changes
// (crypto-shredding). It also exports the data of a person.
//
// Mark the fields of events and states in their schemas, with the field that identifies the data subject:
//
//	message Booked {
//	  string guest_id = 1;
//	  string name = 2 [(cqrsflow.v1.personal).subject = "guest_id"];
//	}
//
// Marked fields are encrypted in the events topic, in the history and in backups. Handlers, lists, search and
// projections get clear text. The keys are in PostgreSQL, and cannot be rebuilt from the log, so they need backups.
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md is the guide, and lists the data that
// cannot be erased.
package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keybackup"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Config configures the feature. If a field is not set, its value comes from its environment variable or from the
// configuration file: see https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/configuration.md.
type Config struct {
	// Keys are the wrapping keys, which encrypt the data keys in PostgreSQL and in the key file of backups. The format
	// is "<id>:<base64 of 32 bytes>". Separate several keys with commas, and put the current key first. Without these
	// keys, all personal data is lost. With the embedded Kafka, a key is generated in the data directory.
	Keys string `key:"personal_data.keys" secret:"true" format:"keys" help:"Wrapping keys, which encrypt the keys of personal data, as <id>:<base64 of 32 bytes>, … The first key is used for new values."`
}

// keysFile is the name of the file that contains the wrapping keys, in a folder of keys or in the data directory.
const keysFile = "personal-data-keys"

// keyRoles are the roles that encrypt or decrypt events.
var keyRoles = []string{config.RoleCommand, config.RoleProject, config.RoleReact, config.RoleAPI}

// Part adds the feature, with the default configuration. A program whose aggregates have personal fields does not
// start without it.
func Part() cqrsflow.Part { return Config{}.Part() }

// Part is like the function [Part], but uses this configuration.
func (c Config) Part() cqrsflow.Part {
	return program.FeaturePart(program.Feature{
		Name: "personaldata",
		Settings: config.Section{
			Title:  "Personal data",
			Struct: c,
			About: "Encryption and erasure of personal data (personaldata.Part): docs/guides/personal-data.md. " +
				"'cqrsflow dev' creates the key in its data directory.",
		},
		Check:     checkSettings,
		Open:      open,
		Consumers: consumers,
		Endpoints: table.Endpoints(),
		Roles: []config.Role{
			{Name: config.RoleCommand, RequiredKeys: []string{"postgres.url"}},
			{Name: config.RoleReact, RequiredKeys: []string{"postgres.url"}},
		},
		CommandLine: program.CommandLineHooks{
			Keys:          func(dir, id string) ([]string, error) { return program.MakeKey(dir, keysFile, id) },
			Commands:      subcommands,
			Doctor:        doctor,
			ClientSecrets: map[string]string{keystore.KeysSetting: keysFile},
		},
		Vault: program.VaultHooks{
			Cipher:    openCipher,
			KeyBackup: &program.KeyBackup{Save: keybackup.Save, Verify: keybackup.Verify, Restore: restoreKeys},
		},
		Recovery: program.RecoveryHooks{Recovered: keybackup.Recovered},
		Embedded: program.EmbeddedHooks{
			ResetAggregates: func(ctx context.Context, settings *config.Settings, types []string) error {
				return keystore.DeleteAggregates(ctx, settings.Postgres.Database(), namesOf(settings), types)
			},
		},
	})
}

// checkSettings reports the settings that the roles of a process require but that are missing.
func checkSettings(settings *config.Settings, local bool) error {
	if local || !process.HasRole(settings, keyRoles...) {
		return nil
	}

	return settings.RequireKeys("personaldata.Part", keystore.KeysSetting)
}

// namesOf returns the names of the system's schemas in PostgreSQL.
func namesOf(settings *config.Settings) pg.Names {
	return pg.Names{Prefix: settings.General.Prefix}
}

// openStore returns the key store that the settings describe. It does not connect.
func openStore(settings *config.Settings) (*keystore.Store, error) {
	if err := settings.RequireKeys("personaldata.Part", "postgres.url", keystore.KeysSetting); err != nil {
		return nil, err
	}

	wrappingKeys, err := secret.ParseKeys(config.Of[Config](settings).Keys)
	if err != nil {
		return nil, settings.InvalidValue(keystore.KeysSetting, err)
	}

	return keystore.Open(keystore.Config{
		Database:     settings.Postgres.Database(),
		Names:        namesOf(settings),
		WrappingKeys: wrappingKeys,
	})
}

// openCipher implements program.VaultHooks.Cipher.
func openCipher(settings *config.Settings) (personal.Cipher, func(), error) {
	store, err := openStore(settings)
	if err != nil {
		return nil, nil, err
	}

	return store, store.Close, nil
}

// open returns the vault of a process whose roles encrypt or decrypt events.
func open(_ context.Context, prog *program.Program, env *process.Env) (program.Extension, error) {
	if !env.Has(keyRoles...) {
		return program.Extension{}, nil
	}

	if err := env.Secret(&config.Of[Config](env.Settings).Keys, keysFile, "dev:"); err != nil {
		return program.Extension{}, err
	}

	store, err := openStore(env.Settings)
	if err != nil {
		return program.Extension{}, err
	}

	env.Group.Defer("keys of personal data", store.Close)
	if prog.HasPersonalFields() && env.Has(config.RoleCommand) {
		if err := startCopyingKeys(env, store); err != nil {
			return program.Extension{}, err
		}
	}

	return program.Extension{
		Vault:   vault{Store: store, names: namesOf(env.Settings)},
		Connect: func(ctx context.Context) ([]string, error) { return nil, connect(ctx, env, store) },
		Serve: func(ctx context.Context, services *program.Services) (program.Served, error) {
			return serve(ctx, services, store)
		},
	}, nil
}

// connect creates the tables, and checks the wrapping keys.
func connect(ctx context.Context, env *process.Env, store *keystore.Store) error {
	if err := createTables(ctx, env.Settings, store); err != nil {
		return err
	}

	// Readers report a failure in their own readiness checks. The command processor has no such check for writes.
	if env.Has(config.RoleCommand) {
		onlyWaitsForServer := func() bool { return true }
		env.Ops.RegisterDependent("personal-data", store.Health().Ready, onlyWaitsForServer)
	}

	return env.Register(store.Health().Errors)
}

// serve returns the HTTP operations, and starts the background work of the role "project".
func serve(ctx context.Context, services *program.Services, store *keystore.Store) (program.Served, error) {
	s := service{services}
	served := program.Served{API: api.Extensions{Routes: table.Routes(s)}}
	if !services.Has(config.RoleProject) {
		return served, nil
	}

	if services.Program.HasPersonalFields() {
		if _, err := s.rebuildIfOutdated(ctx); err != nil {
			return program.Served{}, err
		}

		if err := startRecoveringKeys(services, store); err != nil {
			return program.Served{}, err
		}

		services.Group.Go(lifecycle.Intake, "copies of erased personal data", s.searchContinually)
		startDestroyingKeys(services, store)
	}

	startDroppingVersions(services)
	return served, nil
}

// createTables also records the wrapping keys, and checks them against the recorded keys.
func createTables(ctx context.Context, settings *config.Settings, store *keystore.Store) error {
	if err := keystore.Migrate(ctx, settings.Postgres.Database(), namesOf(settings)); err != nil {
		return err
	}

	return store.RegisterWrappingKeys(ctx)
}
