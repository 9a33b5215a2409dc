package processor

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/cqrsflow/cqrsflow/event"
)

// loader collects what a restore reads from the log, sorts it by stream, and writes it into the store in that order,
// together with the checkpoint. Looking each event's stream up in the store instead would take most of the time.
type loader struct {
	p *partition
	// fresh means that the store is rebuilt: nothing that it has counts, and it is replaced as a whole.
	fresh bool
	cp    checkpoint
	// streams has the events by stream and version, known the accepted commands by epoch and key.
	streams, known *sorter
	// command has the event types of the current command.
	command    []string
	key, value []byte
	remove     func()
}

const (
	// sortedStreams and sortedKnown are how many bytes a loader sorts in memory.
	sortedStreams = 16 << 20
	sortedKnown   = 8 << 20
	// loadBatch is the approximate size of the batches in which a small load is written.
	loadBatch = 2 << 20
)

// newLoader returns a loader that must be closed. fresh is for a store that is rebuilt.
func newLoader(p *partition, cp checkpoint, fresh bool) (*loader, error) {
	dir, remove, err := p.store.workspace()
	if err != nil {
		return nil, err
	}
	return &loader{p: p, cp: cp, fresh: fresh, remove: remove,
		streams: newSorter(dir, sortedStreams), known: newSorter(dir, sortedKnown)}, nil
}

func (l *loader) close() {
	l.streams.close()
	l.known.close()
	l.remove()
}

// event adds an event. If it is the last one of its command, o is the command's outcome, if there is one.
func (l *loader) event(e *event.Envelope, o *event.Outcome) error {
	l.key = binary.BigEndian.AppendUint64(append(append(l.key[:0], e.Stream...), 0), uint64(e.Version))
	l.value = appendStored(binary.AppendVarint(l.value[:0], e.Offset), e)
	if err := l.streams.add(l.key, l.value); err != nil {
		return err
	}
	l.cp.Events++
	// A command with events was accepted, even if its outcome is missing.
	ofLost := e.Offset < l.p.commandsLoss().Events
	if !ofLost {
		l.cp.LastAppend = max(l.cp.LastAppend, e.CommandOffset)
		l.cp.NextCommand = max(l.cp.NextCommand, e.CommandOffset+1)
	}
	l.command = append(l.command, e.Type)
	if !e.LastOfCommand {
		return nil
	}
	k := acceptedCommand{Offset: e.CommandOffset, Recorded: e.RecordedTime.UnixNano(), Version: e.Version, Types: l.command}
	if o != nil && o.CommandID == e.CausationID {
		k.digested(o.Digest)
	}
	l.command = l.command[:0]
	l.cp.NextEvent = max(l.cp.NextEvent, e.Offset+1)
	if ofLost && l.p.ofLost(e.CausationID, e.CommandOffset) {
		return nil
	}
	return l.remember(knownKeyOf(e.Stream, e.Principal, e.CausationID), &k)
}

// outcome adds the outcome of a command without events in the log. If it claims to have some, it is ignored. Either the
// events are older than what is read, or the transaction was torn because a broker stopped while committing partition
// by partition, as kfake does.
func (l *loader) outcome(o *event.Outcome) error {
	l.cp.NextOutcome = max(l.cp.NextOutcome, o.Offset+1)
	ofLost := o.Offset < l.p.commandsLoss().Outcomes
	if !ofLost {
		l.cp.NextCommand = max(l.cp.NextCommand, o.CommandOffset+1)
	}
	if len(o.Signature) == len(commandKey{}) {
		return l.remember(commandKey(o.Signature), &acceptedCommand{Offset: o.CommandOffset, Recorded: o.RecordedTime.UnixNano()})
	}
	if ofLost && l.p.ofLost(o.CommandID, o.CommandOffset) || o.Kind != event.Accepted || o.Replayed || len(o.Events) > 0 {
		return nil
	}
	k := acceptedCommand{Offset: o.CommandOffset, Recorded: o.RecordedTime.UnixNano(), Version: o.Version}
	k.digested(o.Digest)
	return l.remember(knownKeyOf(o.Stream, o.Principal, o.CommandID), &k)
}

func (l *loader) remember(key commandKey, k *acceptedCommand) error {
	epoch := l.cp.epochOf(&l.p.limits, k.Recorded)
	l.p.filter.add(key, epoch)
	l.key = appendKnownKey(l.key[:0], epoch, key)
	l.value = k.append(l.value[:0])
	return l.known.add(l.key, l.value)
}

// entries is where a loader writes.
type entries interface {
	Set(key, value []byte, _ *pebble.WriteOptions) error
}

// load writes everything into the store. If it fails, the store must be rebuilt.
//
// A large load, or one that rebuilds the store, goes into sorted tables. A small one goes into batches, because that
// needs no files.
func (l *loader) load(ctx context.Context) error {
	var err error
	if l.fresh || len(l.streams.runs) > 0 {
		t := &tables{store: l.p.store, dir: l.streams.dir}
		if err = l.p.store.inOrder(func() error { return l.write(ctx, t) }); err == nil {
			err = t.ingest(ctx, l.fresh)
		} else {
			err = errors.Join(err, t.close())
		}
	} else {
		b := &batches{db: l.p.store.db}
		if err = l.p.store.inOrder(func() error { return l.write(ctx, b) }); err == nil {
			err = b.commit()
		}
	}
	if err == nil {
		err = expire(l.p.store.db, l.cp.Epoch)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", l.p, err)
	}
	l.p.cp = l.cp
	return nil
}

func (l *loader) write(ctx context.Context, to entries) error {
	s := sortedStream{l: l, to: to}
	n := 0
	err := l.streams.each(func(key, value []byte) error {
		if n++; n%4096 == 0 && ctx.Err() != nil {
			return ctx.Err()
		}
		return s.add(key, value)
	})
	if err == nil {
		err = s.end()
	}
	if err != nil {
		return err
	}
	err = l.known.last(func(key, value []byte) error { // a command can be read twice
		if int64(binary.BigEndian.Uint64(key[1:])) <= l.cp.Epoch-epochs {
			return nil
		}
		return to.Set(key, value, nil)
	})
	if err == nil {
		err = to.Set([]byte{kCheckpoint}, l.cp.append(nil), nil)
	}
	return err
}

// sortedStream writes one stream after the other.
type sortedStream struct {
	l  *loader
	to entries
	// id is the current stream, head what is known of it. changed means that the head has to be written.
	id      []byte
	head    head
	changed bool
	// scratch and value are buffers.
	scratch, value []byte
}

// add adds the next event of a stream, with the key that it was sorted by.
func (s *sortedStream) add(key, value []byte) error {
	id := key[:len(key)-1-8]
	if !bytes.Equal(id, s.id) {
		if err := s.end(); err != nil {
			return err
		}
		s.id, s.head, s.changed = append(s.id[:0], id...), head{}, false
		if !s.l.fresh {
			var err error
			if s.head, _, err = s.l.p.store.head(event.StreamID(id)); err != nil {
				return err
			}
		}
	}
	return s.event(event.Version(binary.BigEndian.Uint64(key[len(key)-8:])), value)
}

func (s *sortedStream) event(v event.Version, value []byte) error {
	offset, n := binary.Varint(value)
	stored := value[n:]
	h := &s.head
	if v <= h.Version && offset <= h.Offset {
		return nil // the store includes it
	}
	if v != h.Version+1 {
		return fmt.Errorf("%w: in %s/%d stream %s has version %d at offset %d after version %d at offset %d",
			errGap, s.l.p.topics.Events, s.l.p.number, s.id, v, offset, h.Version, h.Offset)
	}
	if h.Inline != nil { // from now on, the stream has a snapshot and events
		if err := s.snapshot(); err != nil {
			return err
		}
	}
	s.scratch = binary.BigEndian.AppendUint64(append(append(append(s.scratch[:0], kEvent), s.id...), 0), uint64(v))
	if err := s.to.Set(s.scratch, stored, nil); err != nil {
		return err
	}
	recorded, n := binary.Varint(stored)
	effective, _ := binary.Varint(stored[n:])
	h.Version, h.Offset, h.RecordedTime, h.EffectiveMax = v, offset, recorded, max(h.EffectiveMax, effective)
	s.changed = true
	return nil
}

// snapshot moves the state out of the head.
func (s *sortedStream) snapshot() error {
	state := s.head.Inline
	s.head.Snapshot, s.head.Inline = s.head.Version, nil
	return s.to.Set(append(append(s.scratch[:0], kSnapshot), s.id...), state, nil)
}

// end marks the current stream as changed, and writes its head. The store can include its events already if it was built
// from snapshots: then it has some that are newer than the marker.
func (s *sortedStream) end() error {
	if len(s.id) == 0 {
		return nil
	}
	s.scratch = appendMark(s.scratch[:0], s.l.cp.Round, event.StreamID(s.id))
	if err := s.to.Set(s.scratch, nil, nil); err != nil || !s.changed {
		return err
	}
	s.scratch = append(append(s.scratch[:0], kHead), s.id...)
	s.value = s.head.append(s.value[:0])
	return s.to.Set(s.scratch, s.value, nil)
}

// batches writes entries in batches of about loadBatch. A restore that is interrupted between two of them finds what it
// has written, and skips it.
type batches struct {
	db    *pebble.DB
	batch *pebble.Batch
}

// Set adds an entry.
func (b *batches) Set(key, value []byte, o *pebble.WriteOptions) error {
	if b.batch != nil && b.batch.Len() > loadBatch {
		if err := b.commit(); err != nil {
			return err
		}
	}
	if b.batch == nil {
		b.batch = b.db.NewBatch()
	}
	return b.batch.Set(key, value, o)
}

func (b *batches) commit() error {
	batch := b.batch
	b.batch = nil
	if batch == nil {
		return nil
	}
	return errors.Join(batch.Commit(pebble.NoSync), batch.Close())
}
