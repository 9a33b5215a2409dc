package processor

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// All streams that a transaction may use have one record key, and are on one partition. So the transaction needs
// neither locks nor a two-phase commit: the partition's single writer decides the transaction like any other command,
// except that its events belong to several streams (ADR 40).

// target returns the aggregate type that a command is for. If the command cannot be decided on this partition, the type
// is nil, and the other two results are the code and the message for the outcome.
func (p *partition) target(cmd *wire.Command) (typ *aggregates.Type, code, message string) {
	key := cmd.RecordKey()
	typ = p.typ.Member(cmd.Aggregate)
	switch {
	case typ == nil:
		return nil, wire.CodeUnknownCommand, fmt.Sprintf("the boundary %s has no aggregate type %q",
			p.typ.Name, cmd.Aggregate)
	case typ.Tenanted && cmd.Tenant == "":
		return nil, wire.CodeTenantRequired, typ.Plural + " belong to tenants, but the command names none"
	case !typ.Tenanted && cmd.Tenant != "":
		return nil, wire.CodeMalformed, fmt.Sprintf("the key %s names a tenant, but %s have none; it must be %s",
			key, typ.Plural, typ.RecordKey(typ.At("", cmd.Stream)))
	case cmd.Keyed && !typ.Keyed:
		return nil, wire.CodeMalformed, fmt.Sprintf("the key is %s, but the boundary %s has no partition key; it must "+
			"be %s", key, p.typ.Name, typ.RecordKey(cmd.Address()))
	case !cmd.Keyed && typ.Keyed:
		return nil, wire.CodeMalformed, fmt.Sprintf("the key is %s, but the boundary %s has a partition key; it must "+
			"be %s", key, p.typ.Name, typ.RecordKey(cmd.Address()))
	}

	if want := topology.PartitionOf(key, p.count); want != p.number {
		return nil, wire.CodeWrongPartition, fmt.Sprintf(
			"the key %s belongs on partition %d of %d (murmur2), not on %d", key, want, p.count, p.number)
	}

	return typ, "", ""
}

// txLoader loads the streams of a transaction.
type txLoader struct {
	// mu is needed only for a trial: a decision by a variant other than the default, which runs in a separate goroutine
	// with a timeout. After the trial has timed out, that goroutine must not touch the partition.
	mu sync.Mutex
	// part is nil after close.
	part *partition
	// streams are in the order of aggregates.Tx.Streams. err is a failure of the store, or a needsTrialError.
	streams []*loadedStream
	err     error
	tenant  string
	// logUnreadable is the method of the commandHandler.
	logUnreadable func(event.Address, error)
	// variants has the variants of the streams.
	variants txVariants
}

// load implements aggregates.Tx.Load.
func (x *txLoader) load(typ *aggregates.Type, id event.StreamID) (aggregates.Snapshot, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.part == nil {
		return aggregates.Snapshot{}, errStuck
	}

	stream, err := x.part.load(typ.At(x.tenant, id).Key())
	if isUnreadable(err) {
		x.logUnreadable(typ.At(x.tenant, id), err)
		return aggregates.Snapshot{}, rejectUnreadable(fmt.Sprintf("the stream %s/%s", typ.Name, id), err)
	}

	if err == nil {
		err = x.variants.add(id, stream)
	}

	x.err = err
	if err != nil {
		return aggregates.Snapshot{}, err
	}

	x.streams = append(x.streams, stream)
	return stream.Snapshot, nil
}

// close makes further loads fail, so that a trial that has timed out cannot use the partition.
func (x *txLoader) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.part = nil
}

// decideTransaction decides a command that can change several streams, and adds its events to h.scratch.decision.
func (h *commandHandler) decideTransaction(part *partition, att *attempt) (err error) {
	loader := &txLoader{part: part, tenant: att.cmd.Tenant, logUnreadable: h.logUnreadable}
	loader.variants = h.newTxVariants(att)
	defer func() {
		loader.close()
		// The error of a load takes precedence over a panic. After a failed load, the handler continues with an
		// empty state, which may have caused the panic.
		if loader.err != nil {
			_ = recover()
			err = loader.err
		}
	}()
	tx := &aggregates.Tx{Command: *att.cmd, Member: part.typ.Member, Load: loader.load, Personal: part.typ.Personal}
	body := att.body
	if att.trial == "" {
		err = tx.Run(body)
	} else {
		tx.VariantOf = loader.variants.variantOf
		_, err = h.trials.decide(att.cmd, att.trial, func() ([]any, error) { return nil, tx.Run(body) })
	}

	loader.close()
	if loader.err != nil {
		return loader.err
	}

	result := &h.scratch.decision
	if !errors.Is(err, errStuck) { // after a timeout, the trial's goroutine still uses tx
		for i, stream := range tx.Streams {
			isTarget := i == 0
			if !isTarget && stream.Commanded {
				result.others = append(result.others, loader.streams[i].id)
			}
		}
	}

	if err != nil {
		return h.toRejection(part, att, err)
	}

	var changed []*aggregates.TxStream
	for i, stream := range tx.Streams {
		if stream.Changed() {
			changed = append(changed, stream)
			index := result.change(loader.streams[i])
			result.changes[index].after.State = stream.State
			result.changes[index].assignment = loader.variants.assignmentOf(stream.Type, stream.ID)
			// All events get the same recorded time, which must not be before the last event of any stream.
			att.cmd.RecordedTime = latest(att.cmd.RecordedTime, stream.RecordedTime)
		}
	}

	for _, e := range tx.Events {
		if err := h.addEvent(part, att, slices.Index(changed, e.Stream), e.Stream.ID, e.Body); err != nil {
			return err
		}
	}

	return nil
}

// attachStreams adds the current states of a transaction's other streams to its outcome, if the command requests
// these states.
func (h *commandHandler) attachStreams(
	part *partition,
	cmd *wire.Command,
	keys []event.StreamKey,
	outcome *wire.Outcome,
) error {
	if !cmd.ReturnState {
		return nil
	}

	bytesLeft := part.limits.eventBytes
	for _, key := range keys {
		address := key.In(part.typ.Name)
		if typ := part.typ.Member(address.Aggregate); typ == nil || !cmd.ReturnsOtherState(typ.Appended) {
			continue
		}

		stream, err := part.load(key)
		if err != nil && !isUnreadable(err) {
			return err
		}
		if err != nil || !stream.Exists() {
			continue
		}

		state := wire.StreamState{Aggregate: address.Aggregate, Stream: address.Stream, Version: stream.Version}
		// trimOutcome drops all of these states if they are too large together.
		if bytesLeft > 0 {
			state.State, _ = part.encoded(stream) // the outcome is valid without the state
			bytesLeft -= len(state.State)
		}

		outcome.Streams = append(outcome.Streams, state)
	}

	return nil
}

// otherStreams returns the streams that contain the events of a repeated transaction, except for the transaction's
// target.
func otherStreams(outcome *wire.Outcome) (keys []event.StreamKey) {
	for _, ref := range outcome.Events {
		address := outcome.AddressOf(ref)
		if address == outcome.Address() {
			continue
		}

		if key := address.Key(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}

	return keys
}
