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
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md is the guide, and
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/concepts/personal-data.md lists the data that cannot be erased.
package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/keybackup"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/keystore"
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
	return app.FeaturePart(app.Feature{
		Name: "personaldata",
		Settings: config.Section{
			Title:  "Personal data",
			Struct: c,
			About: "Encryption and erasure of personal data (personaldata.Part): docs/guides/personal-data.md. " +
				"'cqrsflow dev' creates the key in its data directory.",
		},
		Check:  checkSettings,
		Keys:   func(dir, id string) ([]string, error) { return app.MakeKey(dir, keysFile, id) },
		Cipher: openCipher,
		Start:  start,

		Consumers: consumers,
		Routes:    routes,
		Commands:  subcommands,

		Doctor:    doctor,
		KeyBackup: &app.KeyBackup{Save: keybackup.Save, Verify: keybackup.Verify, Restore: restoreKeys},
		Recovered: keybackup.Recovered,
		ResetAggregates: func(ctx context.Context, settings *config.Settings, types []string) error {
			return keystore.DeleteAggregates(ctx, settings.Postgres.Database(), namesOf(settings), types)
		},
		RequiredKeys: map[string][]string{
			config.RoleCommand: {"postgres.url"},
			config.RoleReact:   {"postgres.url"},
		},
		ClientSecrets: map[string]string{keystore.KeysSetting: keysFile},
	})
}

// checkSettings reports the settings that the roles of a process require but that are missing.
func checkSettings(settings *config.Settings, local bool) error {
	if local || !deployment.HasRole(settings, keyRoles...) {
		return nil
	}

	return settings.RequireKeys("personaldata.Part", keystore.KeysSetting)
}

// namesOf returns the names of the system's schemas in PostgreSQL.
func namesOf(settings *config.Settings) pgschema.Names {
	return pgschema.Names{Prefix: settings.General.Prefix}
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

// openCipher implements app.Feature.Cipher.
func openCipher(settings *config.Settings) (personal.Cipher, func(), error) {
	store, err := openStore(settings)
	if err != nil {
		return nil, nil, err
	}

	return store, store.Close, nil
}

// start registers the steps that give a process its cipher.
func start(p *app.Process) error {
	if !p.Has(keyRoles...) {
		return nil
	}

	startDroppingVersions(p)
	p.At(app.Configure, func(context.Context) error {
		return p.Secret(&config.Of[Config](p.Settings).Keys, keysFile, "dev:")
	})

	var store *keystore.Store
	p.At(app.Connect, func(ctx context.Context) (err error) {
		store, err = connect(ctx, p)
		return err
	})
	if p.Program.HasPersonalFields() && p.Has(config.RoleCommand) {
		p.At(app.Connect, func(context.Context) error { return startCopyingKeys(p, store) })
	}
	if p.Program.HasPersonalFields() && p.Has(config.RoleProject) {
		p.At(app.Serve, func(context.Context) error {
			startDestroyingKeys(p, store)
			return startRecoveringKeys(p, store)
		})
	}

	service{p}.register()
	return nil
}

// createTables also records the wrapping keys, and checks them against the recorded keys.
func createTables(ctx context.Context, p *app.Process, store *keystore.Store) error {
	if err := keystore.Migrate(ctx, p.Settings.Postgres.Database(), namesOf(p.Settings)); err != nil {
		return err
	}

	return store.RegisterWrappingKeys(ctx)
}

// connect creates the tables, checks the wrapping keys, and sets the cipher of a process.
func connect(ctx context.Context, p *app.Process) (*keystore.Store, error) {
	store, err := openStore(p.Settings)
	if err != nil {
		return nil, err
	}

	if err := createTables(ctx, p, store); err != nil {
		store.Close()
		return nil, err
	}

	if p.Has(config.RoleCommand) {
		p.FindErasures = func(ctx context.Context, keys []personal.Key) (personal.Erasures, error) {
			return store.FindErasures(ctx, namesOf(p.Settings), keys)
		}
		p.HasLiveKeys = store.HasLiveKeys
		if p.LostErasures, err = store.LostErasures(ctx, namesOf(p.Settings)); err != nil {
			store.Close()
			return nil, err
		}
	}

	p.Cipher = store
	p.Group.Defer("keys of personal data", store.Close)

	// Readers report a failure in their own readiness checks. The command processor has no such check for writes.
	if p.Has(config.RoleCommand) {
		onlyWaitsForServer := func() bool { return true }
		p.Ops.RegisterDependent("personal-data", store.Health().Ready, onlyWaitsForServer)
	}

	return store, p.Register(store.Health().Errors)
}
