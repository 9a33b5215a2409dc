package versioncheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// This file compares stored states with a fold of their events. rows.go and snapshots.go find the states.

// The history is read for a page of streams at a time. The streams that it lacks are collected in larger groups,
// because each group takes a pass over the log.
const (
	pageStreams  = 500
	groupStreams = 50_000
	groupBytes   = 16 << 20
)

// stored is a stream as an earlier release has stored it.
type stored struct {
	typ     *aggregates.Type
	address event.Address
	version event.Version
	// recorded is the time of the last event. It differs if the log has lost that event, and has another in its place.
	recorded time.Time
	state    []byte
	// list is set if the view and the members must be compared, too. view is nil if the stream is hidden.
	list    *listing.List
	view    []byte
	members aggregates.Members
}

// group is some stored streams of one log.
type group struct {
	streams []*stored
	bytes   int
}

// add adds a stream, and reports whether the group is full.
func (g *group) add(stream *stored, maxStreams int) bool {
	g.streams = append(g.streams, stream)
	g.bytes += len(stream.state) + len(stream.view)
	return len(g.streams) >= maxStreams || g.bytes >= groupBytes
}

// stateComparer compares the stored streams of one log.
type stateComparer struct {
	*run
	*findings
	// forLog has the streams whose events the history lacks.
	forLog group
}

// comparePage compares some streams. The last page, which may be empty, also compares those that wait for the log.
func (c *stateComparer) comparePage(ctx context.Context, page []*stored, isLast bool) error {
	c.showProgress(c.compared, c.total)
	lacking, err := c.compareFrom(ctx, c.historyEvents, page)
	isDue := isLast
	for _, stream := range lacking {
		isDue = c.forLog.add(stream, groupStreams) || isDue
	}

	if err != nil || !isDue {
		return err
	}

	lacking, err = c.compareFrom(ctx, c.logEvents, c.forLog.streams)
	c.forLog = group{}
	for range lacking {
		c.leftOut["the log has lost their events"]++
	}

	return err
}

// folding is a stream whose events are being applied.
type folding struct {
	*stored
	aggregates.Snapshot
	// isErased is true if the stored state may have been computed from data that no longer exists.
	isErased bool
	err      error
}

// apply applies an event if it is the next one. After an error, only the version and the time advance.
func (f *folding) apply(e *event.Envelope, isErased bool) {
	if e.Version != f.Version+1 || e.Version > f.version {
		return
	}

	f.Version, f.RecordedTime = e.Version, e.RecordedTime
	f.isErased = f.isErased || isErased || e.Type == personal.ForgottenType
	if f.err == nil {
		f.State, f.err = usercode.CatchResult(func() (any, error) { return f.typ.Replay(f.State, e) })
	}
}

// isComplete reports whether the stream has got the events from which its stored state was computed.
func (f *folding) isComplete() bool {
	return f.Version == f.version && f.RecordedTime.Sub(f.recorded).Abs() < time.Microsecond // as in PostgreSQL
}

func (c *stateComparer) fold(ctx context.Context, source eventSource, streams ...*stored) ([]*folding, error) {
	folds := make([]*folding, len(streams))
	byAddress := make(map[event.Address]*folding, len(streams))
	for i, stream := range streams {
		folds[i] = &folding{stored: stream, Snapshot: stream.typ.EmptySnapshot()}
		byAddress[stream.address] = folds[i]
	}

	decrypter := personal.Decrypter{Cipher: c.Runner.Cipher, Purpose: personal.ForState}
	decrypter.Next = func(e *event.Envelope) error {
		byAddress[e.Address()].apply(e, decrypter.IsErased)
		return nil
	}
	if err := source(ctx, streams, func(e *event.Envelope) error { return decrypter.Add(ctx, e) }); err != nil {
		return nil, err
	}

	return folds, decrypter.Flush(ctx)
}

// errErased means that a stream differs, but has erased fields.
var errErased = errors.New("their personal data has been erased")

// compareFrom compares the streams whose events a source has, and returns the others.
func (c *stateComparer) compareFrom(ctx context.Context, source eventSource, streams []*stored) ([]*stored, error) {
	if len(streams) == 0 {
		return nil, nil
	}

	folds, err := c.fold(ctx, source, streams...)
	if err != nil {
		return nil, err
	}

	var lacking []*stored
	for _, folded := range folds {
		if !folded.isComplete() {
			lacking = append(lacking, folded.stored)
			continue
		}

		switch err := c.compareFolded(ctx, source, folded); {
		case errors.Is(err, errErased):
			c.leftOut[errErased.Error()]++
		case err != nil:
			return nil, err
		default:
			c.compared++
		}
	}

	return lacking, nil
}

// compareFolded examines the state and then, unless that needs a number which also rebuilds the list, the row.
func (c *stateComparer) compareFolded(ctx context.Context, source eventSource, folded *folding) error {
	typ := folded.typ
	// examine compares a stored document with one that is derived from the state.
	examine := func(n number, old document, derive func(state any) (document, error)) (bool, error) {
		next := folded
		compute := func() (document, error) {
			current, err := c.foldAgain(ctx, source, folded, next)
			next = nil
			if err != nil {
				return nil, err
			}

			doc, err := derive(current.State)
			if current.isErased && (err != nil || len(old.differences(doc)) > 0) {
				return nil, errErased
			}

			return doc, err
		}
		return c.examine(ctx, candidate{n, folded.address.String(), typ.Personal, old, compute})
	}

	if folded.err != nil || !folded.hasStoredState() {
		old, err := storedStateDocument(typ, folded.state)
		if err != nil {
			return err
		}

		n := number{"aggregate", typ.Name, "decider.Version", int(typ.Version)}
		isRefused, err := examine(n, old, func(state any) (document, error) { return stateDocument(typ, state) })
		if err != nil || isRefused {
			return err
		}
	}

	if folded.list == nil {
		return nil
	}

	old, err := rowDocument(folded.view, folded.members)
	if err != nil {
		return err
	}

	n := number{"list", folded.list.Name(), "cqrsflow.ListVersion", folded.list.Version}
	id := folded.address.Stream
	_, err = examine(n, old, func(state any) (document, error) { return listDocument(typ, id, state) })
	return err
}

// hasStoredState is a quick test. A state with another encoding can still have the same fields.
func (f *folding) hasStoredState() bool {
	encoded, err := f.typ.Codec.EncodeState(nil, f.State)
	return err == nil && bytes.Equal(encoded, f.state)
}

// foldAgain returns next, or folds the stream of first again if next is nil. It fails if the fold has failed.
func (c *stateComparer) foldAgain(ctx context.Context, source eventSource, first, next *folding) (*folding, error) {
	if next == nil {
		folds, err := c.fold(ctx, source, first.stored)
		if err != nil {
			return nil, err
		}

		next = folds[0]
	}

	switch {
	case !next.isComplete():
		return nil, fmt.Errorf("%w: the history has just been replaced", event.ErrUnavailable)
	case next.err != nil && next.isErased:
		return nil, errErased
	case next.err != nil && !usercode.IsPanic(next.err): // Waiting does not help, whatever the error wraps.
		return nil, errors.New(first.typ.Redact(next.err).Error())
	}

	return next, next.err
}
