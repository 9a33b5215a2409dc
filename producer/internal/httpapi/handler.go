// Package httpapi contains the HTTP operations that send commands and read their outcomes.
//
// The body of a command is parsed here, so that an unreadable body is rejected immediately. The validation rules of
// its schema are not checked here. The processor checks them, because it also receives commands that do not come
// through HTTP. Only a command with prepared fields is also validated before it is prepared.
package httpapi

import (
	"context"
	"log/slog"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Config configures a Handler. The fields are documented in apiserver.Config.
type Config struct {
	Aggregates   []*aggregates.Type
	Commands     Commands
	Check        func(t *aggregates.Type, command any) *event.FieldError
	Assigner     api.Assigner
	Signer       *signature.Signer
	Preparer     Preparer
	MaxBody      int64
	MaxBatchBody int64
	MaxCommand   int
	Logger       *slog.Logger
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	guard   *access.Guard
	service Reads
	// bodyMemory limits the memory of large request bodies, in bytes.
	bodyMemory *share.Pool
	// decodedMemory limits the memory of decoded commands, in bytes.
	decodedMemory *share.Pool
	subjects      subjectLimiter
}

// New returns a Handler.
func New(cfg Config, guard *access.Guard, service Reads) *Handler {
	return &Handler{
		cfg:           cfg,
		guard:         guard,
		service:       service,
		bodyMemory:    share.NewPool(api.LargeBodies * cfg.MaxBatchBody),
		decodedMemory: share.NewPool(decodingMemory),
	}
}

// Reads is all that the handlers need of the read side: the states on which permissions depend, the recorded
// outcomes, and the progress of the read models. The query service implements and documents it.
type Reads interface {
	// The permissions that depend on a state.
	CanSeeStreamOf(ctx context.Context, outcome wire.Outcome, permission access.Permission) bool
	CanSeeHistory(ctx context.Context, stream reads.Stream) (bool, error)

	// What the history knows about commands.
	HasHistory() bool
	ReadOutcome(
		ctx context.Context,
		req reads.Request,
		stream reads.Stream,
		attempt readstore.Attempt,
		callback func(context.Context, wire.Outcome) error,
	) error
	ReadOutcomes(
		ctx context.Context,
		req reads.Request,
		q reads.OutcomesQuery,
		callback func(ctx context.Context, outcomes []wire.Outcome, more bool) error,
	) error
	StateOfOutcome(ctx context.Context, typ *aggregates.Type, outcome wire.Outcome) (any, error)
	EventOfOutcome(ctx context.Context, outcome wire.Outcome, index int) *readstore.Event
	RecordedState(ctx context.Context, req reads.Request, stream reads.Stream, outcome wire.Outcome) (any, error)
	Followed(ctx context.Context, cause wire.Outcome, eventTypes []string) ([]wire.Outcome, error)

	// What Cqrs-Wait-For waits for.
	WaitFor() map[string][]string
	Progress() map[string]readstore.Progress
	CheckApplied(ctx context.Context, model readstore.Model, positions []event.Position) error
}

// Commands publishes commands and returns their outcomes; *publisher.KafkaTransport implements it.
type Commands interface {
	// CheckBacklog returns a *transport.OverloadError if the outcome of a command would not arrive within the wait.
	CheckBacklog(c *wire.Command, wait time.Duration) error
	// Admit is like CheckBacklog, but also waits until the process has time for a body of that size.
	Admit(ctx context.Context, c *wire.Command, wait time.Duration, bodyBytes int64) error
	// Publish returns once the command is durable.
	Publish(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (transport.Receipt, error)
	// Do publishes a command and waits for its outcome until the context's deadline. event.ErrUnavailable means that
	// the command was not published. transport.PendingError means that it was published and has no outcome yet.
	// After any other event.ErrOutcomeUnknown, the command may have been published.
	Do(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// Await is like Do, but also waits for an event that follows from the command. See publisher.KafkaTransport.
	Await(
		ctx context.Context,
		c wire.Command,
		aggregate, contentType string,
		body []byte,
		until transport.Until,
	) (first, last wire.Outcome, err error)
	// Enqueue returns before the command is durable. The commands of one stream keep their order. Unless Enqueue fails,
	// it calls done once, from another goroutine, with the results that Do would have returned.
	Enqueue(
		ctx context.Context,
		c wire.Command,
		aggregate, contentType string,
		body []byte,
		done func(wire.Outcome, error),
	) error
	// Sent returns the command that an outcome belongs to, or event.ErrNotFound.
	Sent(ctx context.Context, o wire.Outcome) (*transport.Sent, error)
}
