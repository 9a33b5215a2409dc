package consumeradmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/reactors"
	"github.com/cqrsflow/cqrsflow/event"
)

// DeadLetter is a dead-lettered event in the API of the operations port.
type DeadLetter struct {
	// Projection is the name of the projection or reactor that could not handle the event.
	Projection string          `json:"projection"`
	Version    int             `json:"version"`
	Aggregate  string          `json:"aggregate"`
	Stream     event.StreamKey `json:"stream"`
	// Record and Key replace Aggregate and Stream for an inbound topic: the number of the copy, and the record's key.
	Record int64  `json:"record,omitempty"`
	Key    string `json:"key,omitempty"`
	// Source, Partition and Offset locate the record in Kafka.
	Source    runner.Source `json:"source"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	// Reason is the error message, and Attempts is the number of failed attempts.
	Reason   string `json:"reason"`
	Attempts int    `json:"attempts"`
	// Retry is true if the event is marked for a retry. The worker of the event's partition runs the retry.
	Retry          bool      `json:"retry"`
	DeadLetteredAt time.Time `json:"parkedAt"`
}

// DeadLetterRequest selects the dead letters of one stream, or of the whole projection if Stream is empty.
type DeadLetterRequest struct {
	Projection string          `json:"projection"`
	Aggregate  string          `json:"aggregate"`
	Stream     event.StreamKey `json:"stream"`
	// Record selects one record of an inbound topic. AllRecords confirms that all its dead letters are meant.
	Record     int64 `json:"record,omitempty"`
	AllRecords bool  `json:"allRecords,omitempty"`
}

// DeadLetterResult contains the number of events that were marked for a retry or dropped.
type DeadLetterResult struct {
	Events int `json:"events"`
}

// DeadLetters returns the dead letters of the projections, which are in PostgreSQL, and the dead letters of the
// reactors, which are in Kafka.
func (a *Admin) DeadLetters(ctx context.Context) ([]DeadLetter, error) {
	list := []DeadLetter{}
	if a.Store != nil {
		rows, err := a.Store.DeadLetters(ctx, pgstore.Selection{})
		if err != nil {
			return nil, err
		}

		for _, row := range rows {
			letter := newDeadLetter(row.DeadLetter, row.Aggregate, row.Source, row.Partition)
			letter.Projection = row.Projection
			letter.Version = row.Version
			list = append(list, letter)
		}
	}

	for _, reactor := range a.Reactors {
		rows, err := reactor.DeadLetters(ctx)
		if err != nil {
			return nil, err
		}

		for _, row := range rows {
			if row.Dropped {
				continue
			}

			letter := newDeadLetter(row.DeadLetter, row.Aggregate, row.Source, row.Partition)
			letter.Projection = reactor.Name()
			letter.Version = ReactorVersion
			list = append(list, letter)
		}
	}

	records, err := a.inboundDeadLetters(ctx)
	return append(list, records...), err
}

// deadLettersOf returns the dead letters of one consumer, or of all if the name is empty. The error wraps
// event.ErrNotFound if there is no such consumer.
func (a *Admin) deadLettersOf(ctx context.Context, consumer string) ([]DeadLetter, error) {
	list, err := a.DeadLetters(ctx)
	if err != nil || consumer == "" {
		return list, err
	}

	list = slices.DeleteFunc(list, func(letter DeadLetter) bool { return letter.Projection != consumer })
	if len(list) > 0 { // A removed projection can have dead letters, too.
		return list, nil
	}

	return list, a.checkConsumer(consumer)
}

// checkConsumer returns an error that wraps event.ErrNotFound if no consumer of any kind has the name.
func (a *Admin) checkConsumer(name string) error {
	names := slices.Clone(a.Names)
	for _, reactor := range a.Reactors {
		names = append(names, reactor.Name())
	}

	for _, inbound := range a.Inbounds {
		names = append(names, inbound.Name())
	}

	if slices.Contains(names, name) || a.findInbound(name) != nil {
		return nil
	}

	slices.Sort(names)
	return fmt.Errorf("%w: this process has no consumer %q; it has %s",
		event.ErrNotFound, name, strings.Join(slices.Compact(names), ", "))
}

// newDeadLetter converts a stored dead letter. The caller sets Projection and Version.
func newDeadLetter(stored runner.DeadLetter, aggregate string, source runner.Source, partition int32) DeadLetter {
	return DeadLetter{
		Aggregate:      aggregate,
		Stream:         stored.Stream,
		Source:         source,
		Partition:      partition,
		Offset:         stored.Offset,
		Reason:         stored.Reason,
		Attempts:       stored.Attempts,
		Retry:          stored.Retry,
		DeadLetteredAt: stored.DeadLetteredAt.UTC(),
	}
}

// RetryDeadLetters marks the selected dead letters for a retry. The error wraps event.ErrNotFound if there are none.
func (a *Admin) RetryDeadLetters(ctx context.Context, request DeadLetterRequest) (DeadLetterResult, error) {
	if request.Projection == "" {
		return DeadLetterResult{}, errNoProjectionName
	}

	inbound, err := a.inboundFor(request)
	if err != nil {
		return DeadLetterResult{}, err
	}
	if inbound != nil {
		return newDeadLetterResult(inbound.Retry(ctx, request.Record))
	}

	if reactor := a.findReactor(request.Projection); reactor != nil {
		return newDeadLetterResult(reactor.Retry(ctx, request.Aggregate, request.Stream))
	}

	selection, err := a.storeSelection(request)
	if err != nil {
		return DeadLetterResult{}, err
	}

	return newDeadLetterResult(a.Store.Retry(ctx, selection))
}

// dropDeadLetters discards the dead letters of one stream. The error wraps event.ErrNotFound if there are none.
func (a *Admin) dropDeadLetters(ctx context.Context, request DeadLetterRequest) (DeadLetterResult, error) {
	inbound, err := a.inboundFor(request)
	if err != nil {
		return DeadLetterResult{}, err
	}
	if inbound != nil && (request.Record != 0 || request.AllRecords) {
		return newDeadLetterResult(inbound.Drop(ctx, request.Record))
	}

	if request.Projection == "" || request.Stream == "" {
		return DeadLetterResult{}, fmt.Errorf("%w: projection and stream are required", event.ErrInvalid)
	}

	if reactor := a.findReactor(request.Projection); reactor != nil {
		return newDeadLetterResult(reactor.Drop(ctx, request.Aggregate, request.Stream))
	}

	selection, err := a.storeSelection(request)
	if err != nil {
		return DeadLetterResult{}, err
	}

	return newDeadLetterResult(a.Store.Drop(ctx, selection))
}

// newDeadLetterResult returns the result of a retry or a drop. It is an error if no event was affected.
func newDeadLetterResult(events int, err error) (DeadLetterResult, error) {
	if err != nil {
		return DeadLetterResult{Events: events}, err
	}

	if events == 0 {
		return DeadLetterResult{}, fmt.Errorf("%w: there are no such dead letters", event.ErrNotFound)
	}

	return DeadLetterResult{Events: events}, nil
}

// findReactor returns the reactor with the given name, or nil.
func (a *Admin) findReactor(name string) *reactors.Reactor {
	for _, reactor := range a.Reactors {
		if reactor.Name() == name {
			return reactor
		}
	}

	return nil
}

// storeSelection converts a request to a selection for a.Store, which keeps the dead letters of projections.
func (a *Admin) storeSelection(request DeadLetterRequest) (pgstore.Selection, error) {
	known := slices.ContainsFunc(a.Projections, func(p Projection) bool { return p.Runner.Name == request.Projection })
	if !known || a.Store == nil {
		if err := a.checkConsumer(request.Projection); err != nil {
			return pgstore.Selection{}, err
		}

		return pgstore.Selection{}, fmt.Errorf("%w: this process keeps no dead letters of %q",
			event.ErrNotFound, request.Projection)
	}

	return pgstore.Selection{Projection: request.Projection, Aggregate: request.Aggregate, Stream: request.Stream}, nil
}
