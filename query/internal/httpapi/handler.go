// Package httpapi contains the HTTP operations that run queries, including live queries. A handler parses the request,
// calls package service, and renders the result.
package httpapi

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access"
	"github.com/cqrsflow/cqrsflow/internal/base/share"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// Config configures a Handler. The fields are documented in apiserver.Config.
type Config struct {
	Now          func() time.Time
	Authenticate api.Authenticate
	Streams      *sse.Streams
	Composites   []compose.Route
	Reactions    func(e *event.Envelope) []string
	Assigner     api.Assigner
	// SignsCommands is true if the process has keys.
	SignsCommands bool
	// Server routes the requests. Live queries and composite routes pass requests to it.
	Server *api.Server
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg       Config
	guard     *access.Guard
	service   *service.Service
	trials    trials
	downloads *share.Pool
}

// New returns a Handler.
func New(cfg Config, guard *access.Guard, service *service.Service) *Handler {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	return &Handler{cfg: cfg, guard: guard, service: service, downloads: share.NewPool(maxDownloads)}
}
