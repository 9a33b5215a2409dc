package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
)

// Parked is a parked event in the operations port's API. Projection is the name of the projection or reactor that has
// parked it.
type Parked struct {
	Projection string          `json:"projection"`
	Version    int             `json:"version"`
	Aggregate  string          `json:"aggregate"`
	Stream     event.StreamKey `json:"stream"`
	Source     runner.Source   `json:"source"`
	Partition  int32           `json:"partition"`
	Offset     int64           `json:"offset"`
	Reason     string          `json:"reason"`
	Attempts   int             `json:"attempts"`
	// Retry is true if the event has been marked for a retry by its partition's worker.
	Retry    bool      `json:"retry"`
	ParkedAt time.Time `json:"parkedAt"`
}

// ParkedRequest selects the parked events of a stream, or all of a projection if Stream is empty.
type ParkedRequest struct {
	Projection string          `json:"projection"`
	Aggregate  string          `json:"aggregate"`
	Stream     event.StreamKey `json:"stream"`
}

// ParkedResult has the number of events that were marked or dropped.
type ParkedResult struct {
	Events int `json:"events"`
}

// handleParked adds the endpoints for parked events to the operations port. The command line cannot do this itself,
// because embedded stores are locked by this process.
func (p *Process) handleParked() {
	p.Ops.Handle("GET /dead-letters", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		list, err := p.parked(r.Context())
		reply(w, list, err)
	}))
	act := func(pattern string, do func(context.Context, ParkedRequest) (int, error)) {
		handle(p, pattern, func(ctx context.Context, req ParkedRequest) (ParkedResult, error) {
			n, err := do(ctx, req)
			if err == nil && n == 0 {
				err = fmt.Errorf("%w: no such events are parked", event.ErrNotFound)
			}

			return ParkedResult{n}, err
		})
	}
	act("POST /dead-letters/retry", p.retryParked)
	act("POST /dead-letters/drop", p.dropParked)
}

// reply answers a request on the operations port.
func reply(w http.ResponseWriter, body any, err error) {
	switch {
	case err == nil:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(body)
	case errors.Is(err, event.ErrMalformed), errors.Is(err, event.ErrInvalid), errors.Is(err, event.ErrConfig):
		ops.Problem(w, http.StatusBadRequest, "malformed_request", err.Error())
	case errors.Is(err, event.ErrNotFound):
		ops.Problem(w, http.StatusNotFound, "not_found", err.Error())
	case errors.Is(err, event.ErrUnavailable):
		ops.Problem(w, http.StatusServiceUnavailable, "unavailable", err.Error())
	default:
		ops.Problem(w, http.StatusInternalServerError, "internal", err.Error())
	}
}

func (p *Process) parked(ctx context.Context) ([]Parked, error) {
	out := []Parked{}
	if p.Store != nil {
		rows, err := p.Store.DeadLetters(ctx, pgstore.Selection{})
		if err != nil {
			return nil, err
		}

		for _, r := range rows {
			out = append(out, parkedOf(r.Projection, r.Version, r.Aggregate, r.Source, r.Partition, r.DeadLetter))
		}
	}

	for _, r := range p.reactors {
		rows, err := r.DeadLetters(ctx)
		if err != nil {
			return nil, err
		}

		for _, row := range rows {
			if !row.Dropped {
				out = append(out, parkedOf(r.Name(), 1, row.Aggregate, row.Source, row.Partition, row.DeadLetter))
			}
		}
	}

	return out, nil
}

// reactor returns the reactor with that name, or nil if this process has none.
func (p *Process) reactor(name string) *reactors.Reactor {
	for _, r := range p.reactors {
		if r.Name() == name {
			return r
		}
	}

	return nil
}

func parkedOf(
	projection string,
	version int,
	aggregate string,
	source runner.Source,
	partition int32,
	p runner.DeadLetter,
) Parked {
	return Parked{
		Projection: projection,
		Version:    version,
		Aggregate:  aggregate,
		Stream:     p.Stream,
		Source:     source,
		Partition:  partition,
		Offset:     p.Offset,
		Reason:     p.Reason,
		Attempts:   p.Attempts,
		Retry:      p.Retry,
		ParkedAt:   p.DeadLetteredAt.UTC(),
	}
}

func (p *Process) retryParked(ctx context.Context, r ParkedRequest) (int, error) {
	if r.Projection == "" {
		return 0, fmt.Errorf("%w: projection is missing", event.ErrInvalid)
	}

	if re := p.reactor(r.Projection); re != nil {
		return re.Retry(ctx, r.Aggregate, r.Stream)
	}

	return p.inStore(r, func(s pgstore.Selection) (int, error) { return p.Store.Retry(ctx, s) })
}

func (p *Process) dropParked(ctx context.Context, r ParkedRequest) (int, error) {
	if r.Projection == "" || r.Stream == "" {
		return 0, fmt.Errorf("%w: projection and stream are required", event.ErrInvalid)
	}

	if re := p.reactor(r.Projection); re != nil {
		return re.Drop(ctx, r.Aggregate, r.Stream)
	}

	return p.inStore(r, func(s pgstore.Selection) (int, error) { return p.Store.Drop(ctx, s) })
}

func (p *Process) inStore(r ParkedRequest, do func(pgstore.Selection) (int, error)) (int, error) {
	known := slices.ContainsFunc(p.projections, func(x projection) bool { return x.runner.Name == r.Projection })
	if !known || p.Store == nil {
		return 0, notHere(r)
	}

	return do(pgstore.Selection{Projection: r.Projection, Aggregate: r.Aggregate, Stream: r.Stream})
}

func notHere(r ParkedRequest) error {
	return fmt.Errorf("%w: this process has no projection or reactor %q", event.ErrNotFound, r.Projection)
}
