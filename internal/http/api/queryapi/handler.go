// Package queryapi contains the HTTP operations that run queries, including live queries. A handler parses the request,
// calls package queryservice, and renders the result.
package queryapi

import (
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/http/sse"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// Config configures a Handler. The fields are documented in api.Config.
type Config struct {
	Now          func() time.Time
	Authenticate apicore.Authenticate
	Streams      *sse.Streams
	Reactions    func(e *event.Envelope) []string
	// Server routes the requests. A live query uses it to parse its request again, and to report problems.
	Server *apicore.Server
}

// Handler has one method for each operation. It is safe for concurrent use.
type Handler struct {
	cfg     Config
	service *queryservice.Service
}

// New returns a Handler that uses the service for permissions and reads.
func New(cfg Config, service *queryservice.Service) *Handler {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}

	return &Handler{cfg: cfg, service: service}
}
