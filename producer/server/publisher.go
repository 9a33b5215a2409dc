package server

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/publish"
)

type (
	// Publisher writes encoded commands to their topics, and waits for their outcomes. It neither prepares nor signs
	// them.
	Publisher = publish.Publisher
	// PublisherConfig configures a Publisher.
	PublisherConfig = publish.Config
)

// NewPublisher returns a publisher for code that runs no roles, such as the command line. The caller must close it.
func NewPublisher(ctx context.Context, cfg PublisherConfig) (*Publisher, error) {
	return publish.New(ctx, cfg)
}
