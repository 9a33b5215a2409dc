package processor

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/topology"
)

// All streams of a tenant's consistency boundary are on one partition. So a transaction over several of them needs
// neither locks nor a two-phase commit: it is one more command of the partition's single writer, whose events are in
// several streams (docs/adr/0040).

// target returns the aggregate type that a command is for. If the command cannot be decided here, code and why say so.
func (p *partition) target(c *event.Command) (t *aggregates.Type, code, why string) {
	key := c.Address().RecordKey()
	t = p.typ.Member(c.Aggregate)
	switch {
	case t == nil:
		return nil, producer.CodeUnknownCommand, fmt.Sprintf("the boundary %s has no aggregate type %q",
			p.typ.Name, c.Aggregate)
	case t.Tenanted && c.Tenant == "":
		return nil, producer.CodeTenantRequired, t.Plural + " belong to tenants, but the command names none"
	case !t.Tenanted && c.Tenant != "":
		return nil, producer.CodeMalformed, fmt.Sprintf("the key %s names a tenant, but %s have none; it must be %s",
			key, t.Plural, t.At("", c.Stream).RecordKey())
	}

	if want := topology.PartitionOf(key, p.count); want != p.number {
		return nil, producer.CodeWrongPartition, fmt.Sprintf(
			"the key %s belongs on partition %d of %d (murmur2), not on %d", key, want, p.count, p.number)
	}

	return t, "", ""
}

// txLoader loads the streams of a transaction.
type txLoader struct {
	// mu is only for a trial, which runs in a goroutine of its own. Once that is abandoned, it must not touch the
	// partition.
	mu sync.Mutex
	p  *partition
	// streams are in the order of aggregates.Tx.Streams. err is a failure of the store.
	streams []*loadedStream
	err     error
	tenant  string
}

func (x *txLoader) load(t *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.p == nil {
		return aggregates.Snapshot{}, errStuck
	}

	l, err := x.p.load(t.At(x.tenant, id).Key())
	if isUnreadable(err) {
		return aggregates.Snapshot{}, event.Reject(producer.CodeStreamUndecodable,
			"the stream %s/%s contains an event that cannot be read", t.Name, id)
	}

	x.err = err
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	x.streams = append(x.streams, l)
	return l.Snapshot, nil
}

func (x *txLoader) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.p = nil
}

// decideTransaction decides a transaction.
func (s *step) decideTransaction(p *partition, a *attempt) (err error) {
	x := &txLoader{p: p, tenant: a.c.Tenant}
	defer func() {
		x.close()
		if x.err != nil { // even if the handler has panicked, perhaps on the empty state that it got instead
			_, err = recover(), x.err
		}
	}()
	tx := &aggregates.Tx{Command: *a.c, Member: p.typ.Member, Load: x.load}
	if body := a.body; a.trial == "" {
		err = tx.Run(body)
	} else {
		tx.Variants = map[string]string{a.c.Aggregate: a.trial}
		_, err = s.trials.decide(a.c, a.trial, func() ([]any, error) { return nil, tx.Run(body) })
	}

	x.close()
	if x.err != nil {
		return x.err
	}

	d := &s.scratch.decision
	if !errors.Is(err, errStuck) { // otherwise tx is still in use
		for i, stream := range tx.Streams {
			if i > 0 && stream.Commanded {
				d.others = append(d.others, x.streams[i].id)
			}
		}
	}

	if err != nil {
		return s.toRejection(p, a, err)
	}

	var changed []*aggregates.TxStream
	for i, stream := range tx.Streams {
		if stream.Changed() {
			changed = append(changed, stream)
			d.changes[d.change(x.streams[i])].after.State = stream.State
			// all events have one time, which goes back in no stream
			a.c.RecordedTime = latest(a.c.RecordedTime, stream.RecordedTime)
		}
	}

	for _, e := range tx.Events {
		if err := s.addEvent(p, a, slices.Index(changed, e.Stream), e.Stream.ID, e.Body); err != nil {
			return err
		}
	}

	return nil
}

// attachStreams adds the current states of a transaction's other streams to its outcome, if the command asks for
// states.
func (s *step) attachStreams(p *partition, c *event.Command, keys []event.StreamKey, o *event.Outcome) error {
	if !c.ReturnState {
		return nil
	}

	room := p.limits.eventBytes
	for _, key := range keys {
		l, err := p.load(key)
		if err != nil && !isUnreadable(err) {
			return err
		}
		if err != nil || l.Version == 0 {
			continue
		}

		a := key.In(p.typ.Name)
		state := event.StreamState{Aggregate: a.Aggregate, Stream: a.Stream, Version: l.Version}
		if room > 0 { // fit drops them all if they are too large
			state.State, _ = p.encoded(l) // the outcome stands without it
			room -= len(state.State)
		}

		o.Streams = append(o.Streams, state)
	}

	return nil
}

// otherStreams returns the streams of a repeated transaction's events, without its subject.
func otherStreams(o *event.Outcome) (keys []event.StreamKey) {
	for _, r := range o.Events {
		if a := o.AddressOf(r); a != o.Address() {
			if key := a.Key(); !slices.Contains(keys, key) {
				keys = append(keys, key)
			}
		}
	}

	return keys
}
