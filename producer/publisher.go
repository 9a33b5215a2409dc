package producer

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/publisher"
)

// PublisherConfig configures a [Publisher].
type PublisherConfig struct {
	// Kafka are the options for connecting to the brokers. Required.
	Kafka []kgo.Opt
	// Prefix is the prefix of the topics' names. The default is "cqrsflow".
	Prefix string
	// Aggregates are the names of the aggregate types to publish to. For a type in a consistency boundary, use the name
	// of the boundary. Required.
	Aggregates []string
	// ServiceKey signs the commands. It has the form "<id>:<base64 of at least 32 bytes>". The application's setting
	// principal.service_keys gives the key its service, roles and tenant (see
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/service-authentication.md). If ServiceKey is empty,
	// commands are not signed. They then belong to the service that the application's setting principal.trusted_topics
	// names for their topic, or else are anonymous.
	ServiceKey string
	// ReplyTopic is the service's topic in the application's setting replies.topics. The publisher then reads only that
	// topic, so results have no state and no events, and [Client.Await] fails. Anonymous commands get no replies, so it
	// needs a ServiceKey or a trusted topic. If ReplyTopic is empty, the publisher reads the outcomes topics, which
	// show the data of all senders.
	ReplyTopic string
	// Tracer creates a span for every command whose trace is sampled. Optional.
	Tracer trace.Tracer
	// Logger defaults to [slog.Default].
	Logger *slog.Logger
}

// Publisher sends commands from a program outside the application. Create it with
// [NewPublisher], and close it when it is no longer needed. It is safe for concurrent use.
type Publisher struct {
	handle
	// engine is nil in the Publisher of cqrsflow.Client, whose transport is the application.
	engine *publisher.KafkaTransport
}

type handle = hidden.Value[transport.Transport]

// NewPublisher connects to the brokers, reads the topics' partition counts, and starts to read the outcomes. ctx limits
// only the call itself. Errors wrap [event.ErrConfig] or [event.ErrUnavailable], and never contain the key.
func NewPublisher(ctx context.Context, cfg PublisherConfig) (*Publisher, error) {
	engineConfig := publisher.Config{
		Kafka:      cfg.Kafka,
		Prefix:     cfg.Prefix,
		Aggregates: cfg.Aggregates,
		ReplyTopic: cfg.ReplyTopic,
		Sign:       omitAuth,
		Tracer:     cfg.Tracer,
		Logger:     cfg.Logger,
	}
	if cfg.ServiceKey != "" {
		key, err := signature.ParseServiceKey(cfg.ServiceKey)
		if err != nil {
			return nil, err
		}

		engineConfig.Sign = func(c *wire.Command, contentType string, body []byte) error {
			return key.Sign(cfg.Prefix, c, contentType, body)
		}
	}

	engine, err := publisher.New(ctx, engineConfig)
	if err != nil {
		return nil, err
	}

	return &Publisher{handle: hidden.Of[transport.Transport](engine), engine: engine}, nil
}

// omitAuth leaves a command without the header cqrs-auth, so that it belongs to the service of a trusted topic.
func omitAuth(c *wire.Command, _ string, _ []byte) error {
	c.OmitsAuth = true
	return nil
}

// Close closes the connections. Calls that are still waiting fail with [event.ErrOutcomeUnknown], and later calls fail
// with [event.ErrUnavailable]. Close can be called more than once.
func (p *Publisher) Close() { p.engine.Close() }

// Publish is like [Client.Do], but returns the command's ID as soon as the broker has stored the command. The caller
// does not learn whether the command is accepted.
func Publish[S proto.Message](
	ctx context.Context,
	p *Publisher,
	aggregate *decider.Aggregate[S],
	stream event.StreamID,
	body proto.Message,
	options ...CommandOption,
) (commandID string, err error) {
	client, err := NewClient(p, aggregate)
	if err != nil {
		return "", err
	}

	cmd := client.newCommand(ctx, stream, body)
	cmd.ReturnState = false
	data, _, err := complete(ctx, &cmd, body, options)
	if err != nil {
		return "", err
	}

	_, err = p.engine.Publish(ctx, cmd, cmd.Aggregate, codec.ContentTypeProtobuf, data)
	return cmd.ID, wire.OneCategory(err)
}
