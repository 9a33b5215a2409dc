package api

import (
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// QueryRequest reads the headers that all queries have in common. Call it after reading the query parameters, because
// it also reports the first malformed parameter.
func QueryRequest(call *Call) (reads.Request, error) {
	if err := call.Params.Err(); err != nil {
		return reads.Request{}, err
	}

	after, err := wire.ParsePositions(strings.Join(call.Request.Header.Values("Cqrs-After"), ","))
	if err != nil {
		return reads.Request{}, Malformed("Cqrs-After",
			"it must be a comma-separated list of positions such as order/3@1024")
	}

	prefer, err := ParsePreferences(call.Request.Header)
	if err != nil {
		return reads.Request{}, err
	}

	return reads.Request{
		Origin:   call.Origin(),
		After:    after,
		Timeout:  prefer.Timeout(),
		Live:     call.Live,
		Observer: FreshnessHeaders(call.Writer.Header()),
	}, nil
}

// FreshnessHeaders is a reads.Observer that sets the headers Cqrs-Position and Cqrs-Stale of a response.
type FreshnessHeaders http.Header

// Reached sets Cqrs-Position, unless there are no positions.
func (h FreshnessHeaders) Reached(positions []event.Position) {
	if len(positions) > 0 {
		http.Header(h).Set("Cqrs-Position", wire.FormatPositions(positions))
	}
}

// Stale sets Cqrs-Stale, which shows that the result lacks dead-lettered events.
func (h FreshnessHeaders) Stale() { http.Header(h).Set("Cqrs-Stale", "dead-letters") }

// Filling sets Cqrs-Stale, which shows that the read model is still being filled.
func (h FreshnessHeaders) Filling() { http.Header(h).Set("Cqrs-Stale", "filling") }
