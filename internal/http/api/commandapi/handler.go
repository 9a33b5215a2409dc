// Package commandapi contains the HTTP operations that send commands and read their outcomes.
//
// The body of a command is parsed here, so that an unreadable body is rejected immediately. The validation rules of
// its schema are not checked here. The processor checks them, because it also receives commands that do not come
// through HTTP. Only a command with prepared fields is also validated before it is prepared.
package commandapi

import (
	"context"
	"log/slog"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/signature"
	"github.com/cqrsflow/cqrsflow/internal/wire/transport"
)

// Config configures a Handler. The fields are documented in api.Config.
type Config struct {
	Aggregates   []*aggregates.Type
	Commands     Commands
	History      queryservice.History
	Progress     map[string]readstore.Progress
	WaitFor      map[string][]string
	Check        func(t *aggregates.Type, command any) *event.FieldError
	Assigner     Assigner
	Signer       *signature.Signer
	Preparer     Preparer
	MaxBody      int64
	MaxBatchBody int64
	Logger       *slog.Logger
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	service *queryservice.Service
	// bodyMemory limits the memory of large request bodies, in bytes.
	bodyMemory *share.Pool
	subjects   subjectLimiter
}

// New returns a Handler that uses the service for permissions and reads.
func New(cfg Config, service *queryservice.Service) *Handler {
	return &Handler{
		cfg:        cfg,
		service:    service,
		bodyMemory: share.NewPool(LargeBodies * cfg.MaxBatchBody),
	}
}

// Commands publishes commands and returns their outcomes; *publish.Publisher implements it.
type Commands interface {
	// Publish returns once the command is durable.
	Publish(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (transport.Receipt, error)
	// Do publishes a command and waits for its outcome until the context's deadline. event.ErrUnavailable means that
	// the command was not published. transport.ErrPending means that the command was published and has no outcome yet.
	// After any other event.ErrOutcomeUnknown, the command may have been published.
	Do(ctx context.Context, c wire.Command, aggregate, contentType string, body []byte) (wire.Outcome, error)
	// Await is like Do, but also waits for an event that follows from the command. See publish.Publisher.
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
