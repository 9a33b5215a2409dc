// Package publish writes encoded commands to their topics, and waits for their outcomes. It is the engine of package
// producer, and of everything else that sends commands.
package publish

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// Transport sends the commands of a producer.Client. [*Publisher] implements it.
type Transport interface {
	// Partitions returns the number of partitions of an aggregate type, or 0 if commands cannot be sent to the type.
	Partitions(aggregate string) int32
	// Do publishes a command and waits for its outcome: see Publisher.Do.
	Do(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// Await also waits for an event that results from the command: see Publisher.Await.
	Await(
		ctx context.Context,
		c wire.Command,
		aggregate, contentType string,
		body []byte,
		until Until,
	) (first, last wire.Outcome, err error)
}
