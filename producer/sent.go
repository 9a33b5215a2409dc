package producer

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// Sent is a command as it is stored in the commands topic. It exists for cqrsflow's server and is not part of the
// supported API.
type Sent struct {
	event.Command
	ContentType string
	Data        []byte
	// At is when the command was published.
	At time.Time
}

// Sent reads the command of an outcome from the commands topic. It exists for cqrsflow's server and is not part of the
// supported API.
//
// Errors wrap [event.ErrNotFound] if the topic no longer contains the command, [event.ErrUnknownType] for an unknown
// aggregate type, [event.ErrMalformed], or [event.ErrUnavailable].
func (p *Publisher) Sent(ctx context.Context, o event.Outcome) (*Sent, error) {
	aggregate := o.Address().Log()
	partition := o.Partition
	offset := o.CommandOffset
	t := p.targets[aggregate]
	if t == nil {
		return nil, fmt.Errorf("%w: aggregate type %q", event.ErrUnknownType, aggregate)
	}

	var found *Sent
	var malformed error
	span := partitionlog.Span{Topic: t.topics.Commands, Partition: partition, From: offset, To: offset + 1}
	err := partitionlog.Read(ctx, p.cfg.Kafka, span, nil, func(r *kgo.Record) error {
		var names record.Names
		c, content, err := record.ParseCommand(r, aggregate, o.Boundary != "", &names)
		found = &Sent{Command: c, ContentType: content, Data: append([]byte{}, r.Value...), At: r.Timestamp}
		malformed = err
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case malformed != nil:
		return nil, malformed
	case found == nil:
		return nil, fmt.Errorf("command at %s/%d@%d: %w", aggregate, partition, offset, event.ErrNotFound)
	}

	return found, nil
}
