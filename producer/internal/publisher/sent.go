package publisher

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Sent reads the command of an outcome from the commands topic.
//
// Errors wrap [event.ErrNotFound] if the topic no longer contains the command, [event.ErrUnknownType] for an unknown
// aggregate type, [event.ErrMalformed], or [event.ErrUnavailable].
func (p *KafkaTransport) Sent(ctx context.Context, outcome wire.Outcome) (*transport.Sent, error) {
	aggregate := outcome.Address().Log()
	partition := outcome.Partition
	offset := outcome.CommandOffset
	destination := p.targets[aggregate]
	if destination == nil {
		return nil, fmt.Errorf("%w: aggregate type %q", event.ErrUnknownType, aggregate)
	}

	var found *transport.Sent
	var parseErr error
	span := partitionlog.Span{Topic: destination.topics.Commands, Partition: partition, From: offset, To: offset + 1}
	err := partitionlog.Read(ctx, p.client, span, nil, func(r *kgo.Record) error {
		var names record.Names
		inBoundary := outcome.Boundary != ""
		cmd, contentType, err := record.ParseCommand(r, aggregate, inBoundary, &names)
		found = &transport.Sent{
			Command: cmd, ContentType: contentType, Data: append([]byte{}, r.Value...),
			At: r.Timestamp,
		}
		parseErr = err
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case parseErr != nil:
		return nil, parseErr
	case found == nil:
		return nil, fmt.Errorf("command at %s/%d@%d: %w", aggregate, partition, offset, event.ErrNotFound)
	}

	return found, nil
}
