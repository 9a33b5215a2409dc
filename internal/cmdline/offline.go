package cmdline

import (
	"errors"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/internal/config"
)

// FindOrStart is like Find, but also works with a `cqrsflow dev` that has been stopped. In that case, it starts the
// Kafka in the data directory. If the program has personal data, it also starts PostgreSQL, and reads the wrapping
// keys. Unless there is an error, the caller must call stop.
func (s *Settings) FindOrStart(
	env *Env, subcommandName string, keys ...string,
) (settings *config.Settings, stop func() error, err error) {
	settings, findErr := s.Find(env, subcommandName, keys...)
	if findErr == nil {
		return settings, func() error { return nil }, nil
	}

	settings, err = s.Load(env, false)
	if err != nil {
		return nil, nil, err
	}
	if env.Program.Feature("embedded") == nil || settings.Has("kafka.brokers") {
		return nil, nil, findErr
	}

	stop, err = startOffline(env, settings)
	if err != nil {
		return nil, nil, err
	}
	if !settings.Has("kafka.brokers") { // No dev has used the data directory.
		return nil, nil, errors.Join(findErr, stop())
	}

	settings, err = s.withLocalSecrets(env, settings)
	if err == nil {
		err = settings.RequireKeys(subcommandName, keys...)
	}
	if err != nil {
		return nil, nil, errors.Join(err, stop())
	}

	return settings, stop, nil
}

// startOffline starts the servers of a stopped dev, and sets their addresses in the settings.
func startOffline(env *Env, settings *config.Settings) (stop func() error, err error) {
	feature := env.Program.Feature("embedded")
	log := slog.New(slog.DiscardHandler)
	stopKafka, err := feature.Embedded.StartKafka(env.Ctx, settings, log)
	needsPostgres := env.Program.HasCipher() || env.Program.AccountsBackup() != nil
	if err != nil || !settings.Has("kafka.brokers") || !needsPostgres {
		return stopKafka, err
	}

	stopPostgres, err := feature.Embedded.StartPostgres(env.Ctx, settings, log)
	if err != nil {
		return nil, errors.Join(err, stopKafka())
	}

	return func() error { return errors.Join(stopKafka(), stopPostgres()) }, nil
}

// withLocalSecrets loads the settings again, with the servers in started and the secrets of the stopped dev.
func (s *Settings) withLocalSecrets(env *Env, started *config.Settings) (*config.Settings, error) {
	fallback, err := env.Program.LocalSecrets(started.General.Data)
	if err != nil {
		return nil, err
	}

	fallback["kafka.brokers"] = started.Kafka.Brokers[0]
	fallback["postgres.url"] = started.Postgres.URL
	fallback["by"] = LocalUser()
	return s.load(env, false /* useDevDefaults */, fallback)
}
