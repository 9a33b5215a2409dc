package subcommand

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/producer"
)

// WithPublisher connects a publisher, calls use with it, and closes the publisher.
func WithPublisher(
	ctx context.Context,
	settings *config.Settings,
	aggregates []string,
	use func(context.Context, *producer.Publisher) error,
) error {
	opts, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	signer, err := settings.Principals.Signer(app.CommandLine)
	if err != nil {
		return err
	}

	publisher, err := producer.NewPublisher(ctx, producer.PublisherConfig{
		Kafka:      opts,
		Prefix:     settings.General.Prefix,
		Aggregates: aggregates,
		Sign:       signer.Sign,
	})
	if err != nil {
		return WithKafkaHint(err)
	}
	defer publisher.Close()
	return use(ctx, publisher)
}

// WithKafkaHint adds the setting with the brokers' addresses to err if the brokers cannot be reached.
func WithKafkaHint(err error) error {
	if errors.Is(err, event.ErrUnavailable) {
		return fmt.Errorf("%w; check the setting %s", err, config.Name("kafka.brokers"))
	}

	return err
}
