// Package httpapi contains the HTTP operations that run queries, including live queries. A handler parses the request,
// calls package service, and renders the result.
package httpapi

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// Config configures a Handler. The fields are documented in apiserver.Config.
type Config struct {
	Now          func() time.Time
	Authenticate api.Authenticate
	Streams      *sse.Streams
	Reactions    func(e *event.Envelope) []string
	Assigner     api.Assigner
	// SignsCommands is true if the process has keys.
	SignsCommands bool
	// Server routes the requests. A live query uses it to parse its request again, and to report problems.
	Server *api.Server
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	service *service.Service
	trials  trials
}

// New returns a Handler that uses the service for permissions and reads.
func New(cfg Config, service *service.Service) *Handler {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	return &Handler{cfg: cfg, service: service}
}
