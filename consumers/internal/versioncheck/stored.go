package versioncheck

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// This file compares stored states with a fold of their events. rows.go and snapshots.go find both.

const (
	// maxStoredVersion is the length of the longest stream that is compared. To confirm a difference, all events of its
	// stream must be in memory.
	maxStoredVersion = 200_000
	// The limits of the events that are decrypted together.
	batchEvents = 1000
	batchBytes  = 4 << 20
)

// stored is a stream as an earlier release has stored it.
type stored struct {
	typ     *aggregates.Type
	address event.Address
	version event.Version
	// recorded is the time of the last event. It differs if the log has lost that event, and has another in its place.
	recorded time.Time
	state    []byte
	// list is set if row must be compared, too. row is a rowDocument.
	list *listing.List
	row  document
}

// eventSource visits the events of some streams up to their stored versions, each stream's in order. It may leave out
// events, and visit others. An event is valid only during its visit.
type eventSource func(ctx context.Context, streams []*stored, visit func(*event.Envelope) error) error

// comparison compares the streams of a log or of a list.
type comparison struct {
	*run
	events eventSource

	compared int
	// types contains the event types of the compared streams.
	types map[string]bool
	// settled contains the fields whose differences have been examined.
	settled map[storedField]bool
}

// storedField is a field of the states or of a list's rows.
type storedField struct {
	number number
	name   string
}

func (r *run) newComparison(events eventSource) *comparison {
	return &comparison{run: r, events: events, types: map[string]bool{}, settled: map[storedField]bool{}}
}

// folding is a stream whose events are being applied.
type folding struct {
	*stored
	aggregates.Snapshot
	types map[string]bool
}

// errIncomparable means that a stream's fold can rightly differ from its stored state.
var errIncomparable = errors.New("the stream cannot be compared")

// apply applies the next event.
func (f *folding) apply(e *event.Envelope) error {
	if e.Type == personal.ForgottenType || e.Type == aggregates.DeletedType {
		return errIncomparable
	}

	f.types[e.Type] = true
	return usercode.Catch(func() (err error) {
		f.Snapshot, err = f.typ.Extend(f.Snapshot, e)
		return err
	})
}

func startFolding(stream *stored) *folding {
	return &folding{stored: stream, Snapshot: stream.typ.EmptySnapshot(), types: map[string]bool{}}
}

// result is what a release computes for a stream. row is nil without a list.
type result struct{ state, row document }

func (f *folding) result() (result, error) {
	return usercode.CatchResult(func() (computed result, err error) {
		if computed.state, err = stateDocument(f.typ, f.State); err != nil || f.list == nil {
			return computed, err
		}

		computed.row, err = listDocument(f.typ, f.address.Stream, f.State)
		return computed, err
	})
}

// difference is a stream for which the program computes another value of a field.
type difference struct {
	*stored
	value string
}

// compare folds streams until the deadline, and compares those that it has completed. It skips a stream that has been
// erased or deleted, or that has an event which the program cannot apply, such as one of a later release.
func (c *comparison) compare(ctx context.Context, deadline time.Time, streams []*stored) error {
	open := map[event.Address]*folding{}
	for _, stream := range streams {
		open[stream.address] = startFolding(stream)
	}

	differences := map[storedField]difference{}
	err := c.readClear(ctx, deadline, streams, func(e *event.Envelope, isErased bool) {
		stream := open[e.Address()]
		if stream == nil || e.Version != stream.Version+1 {
			return
		}

		if isErased || stream.apply(e) != nil {
			delete(open, stream.address)
		} else if stream.Version == stream.version {
			delete(open, stream.address)
			c.compareFolded(stream, differences)
		}
	})

	byRank := func(a, b storedField) int {
		return cmp.Or(cmp.Compare(a.number.rank, b.number.rank), cmp.Compare(a.name, b.name))
	}
	for _, field := range slices.SortedFunc(maps.Keys(differences), byRank) {
		found := differences[field]
		if !c.hasRefused(field.number) && !c.hasRefused(stateNumber(found.typ)) {
			err = errors.Join(err, c.confirm(ctx, field, found))
		}
	}

	return err
}

// compareFolded adds the fields of a stream that differ for the first time to differences.
func (c *comparison) compareFolded(stream *folding, differences map[storedField]difference) {
	if stream.RecordedTime.Sub(stream.recorded).Abs() >= time.Microsecond { // the precision of PostgreSQL
		return
	}

	state, decodeErr := stream.typ.Codec.DecodeState(stream.state)
	computed, err := stream.result()
	if err != nil || decodeErr != nil {
		return
	}

	storedState, err := stateDocument(stream.typ, state)
	if err != nil {
		return
	}

	c.compared++
	maps.Copy(c.types, stream.types)
	add := func(n number, old, current document) {
		for _, name := range old.differences(current) {
			field := storedField{n, name}
			if !c.settled[field] {
				c.settled[field] = true
				differences[field] = difference{stream.stored, current[name]}
			}
		}
	}
	add(stateNumber(stream.typ), storedState, computed.state)
	if stream.list != nil {
		add(listNumber(stream.list), stream.row, computed.row)
	}
}

// confirm refuses the program if it computes the same difference again and again.
func (c *comparison) confirm(ctx context.Context, field storedField, found difference) error {
	var events []*event.Envelope
	hasErased := false
	err := c.readClear(ctx, c.limit(), []*stored{found.stored}, func(e *event.Envelope, isErased bool) {
		if int(e.Version) == len(events)+1 {
			events = append(events, e)
			hasErased = hasErased || isErased
		}
	})
	if err != nil || hasErased || len(events) != int(found.version) {
		delete(c.settled, field) // The stream has just changed, so another one must show the difference.
		return err
	}

	isRepeatable, err := repeat(ctx, func() (bool, error) {
		stream := startFolding(found.stored)
		for _, e := range events {
			if err := stream.apply(e); err != nil {
				return false, err
			}
		}

		again, err := stream.result()
		if field.number == stateNumber(found.typ) {
			return again.state[field.name] == found.value, err
		}

		return again.row[field.name] == found.value, err
	})
	if err != nil {
		return err
	}

	if isRepeatable {
		c.refuse(field.number, fmt.Sprintf("%s of %s", describeField(field.name), found.address))
	} else {
		c.leaveOut(describeField(field.name)+" of "+field.number.owner, unrepeatable)
	}

	return nil
}

// readClear visits copies of the streams' events, with their personal fields decrypted. It also visits those that it
// has read when the deadline ends the reading.
func (c *comparison) readClear(
	ctx context.Context, deadline time.Time, streams []*stored, visit func(e *event.Envelope, isErased bool),
) error {
	versions := map[event.Address]event.Version{}
	for _, stream := range streams {
		versions[stream.address] = stream.version
	}

	var batch []*event.Envelope
	size := 0
	flush := func() error {
		erased, err := personal.DecryptFor(ctx, c.Cipher, personal.ForState, batch...)
		if err != nil {
			return err
		}

		for _, e := range batch {
			visit(e, erased[e])
		}

		batch, size = nil, 0
		return nil
	}

	limited, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := c.events(limited, streams, func(e *event.Envelope) error {
		if e.Version > versions[e.Address()] {
			return nil
		}

		copied := *e
		copied.Data = bytes.Clone(e.Data)
		batch = append(batch, &copied)
		size += len(e.Data)
		if len(batch) < batchEvents && size < batchBytes {
			return nil
		}

		return flush()
	})
	if err != nil && !isTimeout(err) {
		return err
	}

	return errors.Join(err, flush())
}

// report logs the result. total is the number of streams that were tried, and err the reason why there were no more.
func (c *comparison) report(what string, total int, err error) {
	if total > 0 {
		c.Log.Info("compared with the events", "what", what, "streams", c.compared)
	}

	switch skipped := total - c.compared; {
	case isTimeout(err):
		c.leaveOut("the other streams of "+what, outOfTime)
	case err != nil:
		c.leaveOut("the other streams of "+what, usercode.RedactError(err).Error())
	case skipped > 0:
		c.leaveOut(fmt.Sprintf("%d streams of %s", skipped, what),
			"they are erased, deleted, dead-lettered or too long, or the program cannot read all their events")
	}
}
