package cmdline

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// WithPublisher connects a publisher that prepares and signs commands, calls use with it, and closes the publisher.
func WithPublisher(
	env *Env, settings *config.Settings, aggregates []string, use func(producerserver.Senders) error,
) error {
	opts, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	keys, err := settings.Principals.Keyring()
	if err != nil {
		return err
	}

	publisher, err := producerserver.NewPublisher(env.Ctx, producerserver.PublisherConfig{
		Kafka:      opts,
		Prefix:     settings.General.Prefix,
		Aggregates: aggregates,
		EventBytes: int(settings.Processor.EventBytes),
	})
	if err != nil {
		return WithKafkaHint(err)
	}
	defer publisher.Close()

	commandLine := app.CommandLineConfig{
		Program:   env.Program,
		Settings:  settings,
		Keys:      keys,
		Publisher: publisher,
		Logger:    slog.New(slog.NewTextHandler(env.Renaming(env.Stderr), &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	return app.AsCommandLine(env.Ctx, commandLine, use)
}

// WithKafkaHint adds the setting with the brokers' addresses to err if the brokers cannot be reached.
func WithKafkaHint(err error) error {
	if errors.Is(err, event.ErrUnavailable) {
		return fmt.Errorf("%w; check the setting %s", err, config.Name("kafka.brokers"))
	}

	return err
}
