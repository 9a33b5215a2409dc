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

// WithPublisher connects a publisher, runs f with it, and closes it.
func WithPublisher(
	ctx context.Context,
	s *config.Settings,
	aggregates []string,
	f func(context.Context, *producer.Publisher) error,
) error {
	opts, err := s.Kafka.Options()
	if err != nil {
		return err
	}

	signer, err := s.Principals.Signer(app.CommandLine)
	if err != nil {
		return err
	}

	p, err := producer.NewPublisher(ctx, producer.PublisherConfig{
		Kafka:      opts,
		Prefix:     s.General.Prefix,
		Aggregates: aggregates,
		Sign:       signer.Sign,
	})
	if err != nil {
		return WithKafkaHint(err)
	}
	defer p.Close()
	return f(ctx, p)
}

// WithKafkaHint adds the setting with the brokers' addresses to err if the brokers cannot be reached.
func WithKafkaHint(err error) error {
	if errors.Is(err, event.ErrUnavailable) {
		return fmt.Errorf("%w; check the setting %s", err, config.Name("kafka.brokers"))
	}

	return err
}
