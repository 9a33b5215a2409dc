package apicore

import (
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// QueryRequest reads the headers that all queries have in common.
func QueryRequest(c *Call) (queryservice.Request, error) {
	after, err := event.ParsePositions(strings.Join(c.Request.Header.Values("Cqrs-After"), ","))
	if err != nil {
		return queryservice.Request{}, Malformed("Cqrs-After",
			"it must be a comma-separated list of positions such as order/3@1024")
	}

	prefer, err := ParsePreferences(c.Request.Header)
	if err != nil {
		return queryservice.Request{}, err
	}

	return queryservice.Request{
		Origin:   c.Origin(),
		After:    after,
		Timeout:  prefer.Timeout(),
		Live:     c.Live,
		Observer: FreshnessHeaders(c.Writer.Header()),
	}, nil
}

// FreshnessHeaders is a queryservice.Observer that sets the headers Cqrs-Position and Cqrs-Stale of a response.
type FreshnessHeaders http.Header

// Reached sets Cqrs-Position, unless there are no positions.
func (h FreshnessHeaders) Reached(positions []event.Position) {
	if len(positions) > 0 {
		http.Header(h).Set("Cqrs-Position", event.FormatPositions(positions))
	}
}

// Stale sets Cqrs-Stale.
func (h FreshnessHeaders) Stale() { http.Header(h).Set("Cqrs-Stale", "parked") }
