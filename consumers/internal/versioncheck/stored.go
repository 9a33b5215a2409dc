package versioncheck

import (
	"bytes"
	"context"
	"errors"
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
	// maxRepeatedEvents limits the streams that are folded again and again, for which their events must be in memory.
	maxRepeatedEvents = 200_000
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

func stateNumber(typ *aggregates.Type) number {
	return number{"aggregate", typ.Name, "decider.Version", int(typ.Version)}
}

func listNumber(list *listing.List) number {
	return number{"list", list.Name(), "cqrsflow.ListVersion", list.Version}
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

func (g *group) take() []*stored {
	streams := g.streams
	*g = group{}
	return streams
}

// stateComparer compares the stored streams of one log.
type stateComparer struct {
	*run
	findings *findings
	// forHistory and forLog are the streams that wait for each source of events.
	forHistory, forLog group
}

// add compares a stream now or later.
func (c *stateComparer) add(ctx context.Context, stream *stored) error {
	if !c.forHistory.add(stream, pageStreams) {
		return nil
	}

	return c.compareWithHistory(ctx)
}

// finish compares the remaining streams.
func (c *stateComparer) finish(ctx context.Context) error {
	if err := c.compareWithHistory(ctx); err != nil {
		return err
	}

	return c.compareWithLog(ctx)
}

func (c *stateComparer) compareWithHistory(ctx context.Context) error {
	lacking, err := c.compare(ctx, c.historyEvents, c.forHistory.take())
	if err != nil {
		return err
	}

	for _, stream := range lacking {
		if !c.forLog.add(stream, groupStreams) {
			continue
		}

		if err := c.compareWithLog(ctx); err != nil {
			return err
		}
	}

	return nil
}

func (c *stateComparer) compareWithLog(ctx context.Context) error {
	lacking, err := c.compare(ctx, c.logEvents, c.forLog.take())
	for range lacking {
		c.findings.leaveOut("the log has lost their events")
	}

	return err
}

// folding is a stream whose events are being applied.
type folding struct {
	*stored
	aggregates.Snapshot
	// reached and reachedAt are the version and the recorded time of the last event, even after an error.
	reached   event.Version
	reachedAt time.Time
	// isErased is true if the stored state may have been computed from data that no longer exists.
	isErased bool
	err      error
}

// apply applies an event if it is the next one.
func (f *folding) apply(e *event.Envelope, isErased bool) {
	if e.Version != f.reached+1 || e.Version > f.version {
		return
	}

	f.reached, f.reachedAt = e.Version, e.RecordedTime
	f.isErased = f.isErased || isErased || e.Type == personal.ForgottenType
	if f.err != nil {
		return
	}

	f.err = usercode.Catch(func() (err error) {
		if e.Version == 1 {
			f.Snapshot = f.typ.EmptySnapshot()
		}

		f.Snapshot, err = f.typ.Extend(f.Snapshot, e)
		return err
	})
}

// isComplete reports whether the stream has got the events from which its stored state was computed.
func (f *folding) isComplete() bool {
	return f.reached == f.version && f.reachedAt.Sub(f.recorded).Abs() < time.Microsecond // as precise as PostgreSQL
}

// compare compares the streams whose events a source has, and returns the others.
func (c *stateComparer) compare(
	ctx context.Context, source eventSource, streams []*stored,
) (lacking []*stored, _ error) {
	if len(streams) == 0 {
		return nil, nil
	}

	folds := make(map[event.Address]*folding, len(streams))
	for _, stream := range streams {
		folds[stream.address] = &folding{stored: stream}
	}

	err := c.readClear(ctx, source, streams, func(e *event.Envelope, isErased bool) {
		folds[e.Address()].apply(e, isErased)
	})
	if err != nil {
		return nil, err
	}

	for _, stream := range streams {
		folded := folds[stream.address]
		if !folded.isComplete() {
			lacking = append(lacking, stream)
		} else if err := c.compareFolded(ctx, source, folded); err != nil {
			return nil, err
		}
	}

	return lacking, nil
}

// aspect is the state of a stream or its row in a list.
type aspect struct {
	number   number
	stored   func() (document, error)
	computed func(state any) (document, error)
}

// aspects returns what may differ in a folded stream. The state comes first, because its number also rebuilds the list.
func (f *folding) aspects() (all []aspect) {
	if encoded, err := f.typ.Codec.EncodeState(nil, f.State); err != nil || !bytes.Equal(encoded, f.state) {
		all = append(all, aspect{
			number: stateNumber(f.typ),
			stored: func() (document, error) {
				state, err := f.typ.Codec.DecodeState(f.state)
				if err != nil {
					return nil, err
				}

				return stateDocument(f.typ, state)
			},
			computed: func(state any) (document, error) { return stateDocument(f.typ, state) },
		})
	}

	if f.list != nil {
		all = append(all, aspect{
			number:   listNumber(f.list),
			stored:   func() (document, error) { return rowDocument(f.view, f.members) },
			computed: func(state any) (document, error) { return listDocument(f.typ, f.address.Stream, state) },
		})
	}

	return all
}

// errErased means that a stream differs, but has erased fields.
var errErased = errors.New("their personal data has been erased")

// compareFolded adds the result for a complete stream to the findings.
func (c *stateComparer) compareFolded(ctx context.Context, source eventSource, folded *folding) error {
	f := c.findings
	failed, err := stateNumber(folded.typ), folded.err
	if err == nil {
		failed, err = c.compareAspects(ctx, source, folded)
	}

	_, isOutage := errors.AsType[outageError](err)
	switch {
	case ctx.Err() != nil, isOutage:
		return errors.Join(ctx.Err(), err)
	case err == nil:
		f.countCompared()
	case folded.isErased, errors.Is(err, errErased):
		f.leaveOut(errErased.Error())
	case usercode.IsPanic(err):
		f.countCompared()
		f.refuse(failed, folded.address.String()+": "+err.Error()+"; correct that first")
	default:
		f.update(func() {
			f.unreadable++
			f.readError = folded.typ.Redact(err)
		})
	}

	return nil
}

// compareAspects examines the first aspect that differs. An error comes with the number of its aspect.
func (c *stateComparer) compareAspects(ctx context.Context, source eventSource, folded *folding) (number, error) {
	refold := c.refolder(ctx, source, folded)
	for _, a := range folded.aspects() {
		compute := func(state any) (document, error) {
			return usercode.CatchResult(func() (document, error) { return a.computed(state) })
		}
		stored, storedErr := a.stored()
		computed, err := compute(folded.State)
		switch {
		case storedErr != nil, err != nil:
			return a.number, errors.Join(storedErr, err)
		case len(stored.differences(computed)) == 0:
			continue
		case folded.isErased:
			return a.number, errErased
		}

		isRefused, err := c.findings.examine(ctx, candidate{
			number:      a.number,
			name:        folded.address.String(),
			hidesValues: folded.typ.Personal,
			stored:      stored,
			computed:    computed,
			recompute: func() (document, error) {
				state, err := refold()
				if err != nil {
					return nil, err
				}

				return compute(state)
			},
		})
		if err != nil || isRefused {
			return a.number, err
		}
	}

	return number{}, nil
}

// outageError is an error of a server, as opposed to one of a stream.
type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// refolder returns a function that computes the state of a stream again. It keeps the events of a short stream.
func (c *stateComparer) refolder(ctx context.Context, source eventSource, first *folding) func() (any, error) {
	var kept []*event.Envelope
	return func() (any, error) {
		again := &folding{stored: first.stored}
		for _, e := range kept {
			again.apply(e, false)
		}

		if len(kept) == 0 {
			err := c.readClear(ctx, source, []*stored{first.stored}, func(e *event.Envelope, isErased bool) {
				again.apply(e, isErased)
				if first.version <= maxRepeatedEvents {
					kept = append(kept, e)
				}
			})
			if err != nil {
				return nil, outageError{err}
			}
		}

		switch {
		case again.isErased: // That has happened just now.
			return nil, errErased
		case !again.isComplete():
			return nil, outageError{errors.Join(event.ErrUnavailable, errors.New("the history has just been replaced"))}
		}

		return again.State, again.err
	}
}
