package processor

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/producer/internal/processor/internal/store"
	"github.com/cqrsflow/cqrsflow/topology"
)

// limits contains the settings of Config that a partition needs. Config documents them.
type limits struct {
	snapshotEvents event.Version
	inlineBytes    int
	eventBytes     int
	window         time.Duration
	roundEvents    int64
	roundAge       time.Duration
	roundStep      int
	// pageBytes is the maximum size of a page in the snapshots topic if the log has a sizeLimit, and otherwise 0.
	pageBytes int
}

// partition is a partition of an aggregate type or a boundary, with its local store, its cache, and its overlay,
// which holds the uncommitted changes of the current Kafka transaction. Between transactions, the overlay is empty. An
// abort drops the overlay and changes nothing else. A commit moves the overlay into the store. A partition must be used
// by one goroutine at a time.
type partition struct {
	typ    *aggregates.Type
	topics topology.Topics
	number int32
	// count is the number of partitions of each of the type's topics.
	count  int32
	limits limits
	store  *store.Store
	// defaultVariants is recorded in the outcomes of decided commands.
	defaultVariants wire.DefaultVariants
	// dir is the store's directory. spareCaughtUp means that the store is a spare store that has caught up with the log
	// (see handover.go).
	dir           string
	spareCaughtUp bool
	cache         *cache
	// cp is the store's checkpoint, and round is the current snapshot round.
	cp    store.Checkpoint
	round round
	// damaged means that the store contradicts itself and must be rebuilt by the next restore.
	damaged bool
	// prepared means that the last update of the open store has succeeded. The next update can then omit the work that
	// grows with the store: filling the filter of the deduplication window, and purging the files.
	prepared bool
	// unindexed contains the scopes with a stream that cannot be read, and may therefore have any unique value.
	// The values are the errors of these streams.
	unindexed map[uniqueScope]error
	// recovery describes how the log was recovered after a loss of data. It is nil if the log never lost data.
	recovery *topology.Recovery

	overlay overlay
	// cacheHits and storeReads count the streams that a transaction found in the cache, and that it read from the
	// store. They do not count inline states.
	cacheHits, storeReads int
}

// overlay contains the changes of the current transaction.
type overlay struct {
	// streams are the changed streams in their new states, and events are the appended events in order.
	streams map[event.StreamKey]*loadedStream
	events  []appendedEvent
	// keys are the new keys of the personal fields in these events.
	keys []personal.Key
	// forgotten contains the streams with a Forgotten event among these events.
	forgotten map[event.StreamKey]bool
	// claims are the changes of the unique index, in order. claimants maps each value to the last stream that claimed
	// it.
	claims    []claim
	claimants map[store.ValueKey]event.StreamKey
	// accepted lists the accepted commands in order. index maps a command's key to its position in accepted.
	accepted []acceptedEntry
	index    map[store.CommandKey]int
	// permanent lists, in order, the commands with permanent IDs that have appended events.
	permanent []acceptedEntry
	// outcomes are the outcome records. The offset of the last record determines the checkpoint's NextOutcome.
	outcomes []*kgo.Record
	// nextCommand is the offset after the last decided command.
	nextCommand int64
	// lastAppend is the offset of the last command that appended events, or -1.
	lastAppend int64
	// recorded is the recorded time of the last event.
	recorded time.Time
	// round is the transaction's part of a snapshot round.
	round roundStep
}

// appendedEvent is an event in the transaction, with its record. The record's offset is set once it has been written.
type appendedEvent struct {
	stream event.StreamKey
	env    event.Envelope
	record *kgo.Record
}

func (p *partition) String() string { return fmt.Sprintf("%s/%d", p.typ.Name, p.number) }

// begin resets the overlay for a new transaction.
func (p *partition) begin() {
	if p.overlay.streams == nil {
		p.overlay.streams = map[event.StreamKey]*loadedStream{}
		p.overlay.index = map[store.CommandKey]int{}
		p.overlay.claimants = map[store.ValueKey]event.StreamKey{}
	}

	p.overlay.events = p.overlay.events[:0]
	p.overlay.round = roundStep{}
	p.overlay.outcomes = p.overlay.outcomes[:0]
	p.overlay.nextCommand = p.cp.NextCommand
	p.overlay.lastAppend = p.cp.LastAppend
	p.overlay.recorded = time.Unix(0, p.cp.Recorded)
}

// abort drops the overlay, but keeps its memory for the next transaction.
func (p *partition) abort() {
	clear(p.overlay.streams)
	clear(p.overlay.index)
	clear(p.overlay.accepted)
	clear(p.overlay.permanent)
	clear(p.overlay.events)
	clear(p.overlay.outcomes)
	clear(p.overlay.claimants)
	p.overlay.events = p.overlay.events[:0]
	p.overlay.accepted = p.overlay.accepted[:0]
	p.overlay.permanent = p.overlay.permanent[:0]
	p.overlay.claims = nil
	p.overlay.keys = nil
	p.overlay.forgotten = nil
}

// encodeState calls the codec and turns a panic into an error.
func (p *partition) encodeState(stream *loadedStream) ([]byte, error) {
	return usercode.CatchResult(func() ([]byte, error) { return stream.typ.Codec.EncodeState(nil, stream.State) })
}

// encoded returns the encoded state of a stream. Without an error it is not nil, even if it has zero bytes.
func (p *partition) encoded(stream *loadedStream) ([]byte, error) {
	if stream.encoded != nil {
		return stream.encoded, nil
	}

	data, err := p.encodeState(stream)
	if err != nil {
		return nil, err
	}
	if data == nil {
		data = []byte{}
	}

	return data, nil
}

// mayFitInline reports whether a state may be small enough to be stored inline, in the stream's store.Head.
func (p *partition) mayFitInline(stream *loadedStream) bool {
	// The estimate in stream.bytes includes the applied events, so it can be much larger than the encoded state.
	const overestimate = 8
	return stream.bytes <= overestimate*p.limits.inlineBytes
}

// checkState returns an error if a new state could not be stored or returned, for example because it contains text that
// is not UTF-8. It checks only a state that must be encoded anyway: because it may be stored inline, or because the
// outcome includes it (inOutcome is true). Encoding a large state for every command would take longer than deciding the
// command.
func (p *partition) checkState(stream *loadedStream, inOutcome bool) (err error) {
	stream.encoded = nil
	if !inOutcome && !p.mayFitInline(stream) {
		return nil
	}

	if m, ok := stream.State.(proto.Message); ok {
		if err := codec.Check(m); err != nil {
			return err
		}
	}

	stream.encoded, err = p.encoded(stream)
	// A small event can create a large state, which would otherwise be encoded again for each command.
	stream.bytes = max(stream.bytes, len(stream.encoded))
	return err
}

// lookup finds an accepted command in the overlay or the window.
func (p *partition) lookup(key store.CommandKey) (*store.Accepted, error) {
	if i, ok := p.overlay.index[key]; ok {
		return &p.overlay.accepted[i].Accepted, nil
	}

	accepted, ok, err := p.store.Accepted(p.cp.Epoch, key)
	if err != nil {
		p.damaged = true
		return nil, err
	}

	if !ok {
		return nil, nil
	}

	return new(accepted), nil
}

// remember adds an entry of the window to the overlay. It replaces an entry with the same key.
func (p *partition) remember(key store.CommandKey, accepted store.Accepted) {
	if i, ok := p.overlay.index[key]; ok {
		p.overlay.accepted[i].Accepted = accepted
		return
	}

	p.overlay.index[key] = len(p.overlay.accepted)
	p.overlay.accepted = append(p.overlay.accepted, acceptedEntry{key, accepted})
}

// commit moves the overlay into the store, in one batch with the checkpoint, and into the cache. Call it after the
// transaction was committed. If it fails, the store has to be restored from the log.
func (p *partition) commit() (err error) {
	defer p.abort()
	batch := p.store.NewBatch(p.cp)
	defer func() {
		err = errors.Join(err, batch.Close())
		if err != nil {
			p.damaged = true
		}
	}()
	cp := &batch.Checkpoint
	cp.Events += int64(len(p.overlay.events))
	if err := p.recordRound(batch); err != nil {
		return err
	}

	ids := slices.Sorted(maps.Keys(p.overlay.streams)) // sorted keys are less work for Pebble
	for _, id := range ids {
		stream := p.overlay.streams[id]
		firstChangeSinceRound := stream.storedVersion == 0 || stream.head.Offset < cp.Round
		if firstChangeSinceRound {
			batch.Mark(id)
		}

		p.inline(batch, id, stream)
	}

	for i := range p.overlay.events {
		appended := &p.overlay.events[i]
		head := &p.overlay.streams[appended.stream].head
		if head.Inline == nil {
			batch.PutEvent(appended.stream, &appended.env)
		}

		cp.NextEvent = max(cp.NextEvent, appended.record.Offset+1)
		cp.LastEvent = recordID(appended.record)
		head.Offset = appended.record.Offset
	}

	for _, uniqueClaim := range p.overlay.claims {
		if uniqueClaim.released {
			batch.Release(uniqueClaim.value, uniqueClaim.stream)
		} else {
			batch.Claim(uniqueClaim.value, uniqueClaim.stream)
		}
	}

	for i := range p.overlay.permanent {
		batch.RememberPermanently(p.overlay.permanent[i].key, &p.overlay.permanent[i].Accepted)
	}

	// Within a transaction, the order in the window does not matter.
	slices.SortFunc(p.overlay.accepted, func(x, y acceptedEntry) int { return bytes.Compare(x.key[:], y.key[:]) })
	for i := range p.overlay.accepted {
		batch.Remember(p.overlay.accepted[i].key, &p.overlay.accepted[i].Accepted)
	}

	for _, id := range ids {
		stream := p.overlay.streams[id]
		// A state that was inline and has become too large needs a snapshot, because its earlier events are not stored.
		snapshotDue := stream.inlined || stream.head.Version-stream.head.Snapshot >= p.limits.snapshotEvents
		if stream.head.Inline == nil && (snapshotDue || p.overlay.forgotten[id]) {
			if err := p.putSnapshot(batch, stream); err != nil {
				return err
			}
		}

		stream.storedVersion = stream.head.Version
		stream.inlined = stream.head.Inline != nil
		batch.PutHead(id, &stream.head)

		// The cache needs only the decoded state.
		stream.head.Inline = nil
		stream.encoded = nil
	}

	cp.NextCommand = p.overlay.nextCommand
	cp.LastAppend = p.overlay.lastAppend
	cp.Recorded = p.overlay.recorded.UnixNano()
	if n := len(p.overlay.outcomes); n > 0 {
		cp.NextOutcome = p.overlay.outcomes[n-1].Offset + 1
		cp.LastOutcome = recordID(p.overlay.outcomes[n-1])
	}

	if err := batch.Commit(); err != nil {
		return err
	}

	if len(p.overlay.forgotten) > 0 {
		p.store.Purge()
	}

	p.cp = *cp
	for _, changed := range p.overlay.streams {
		p.cache.put(changed)
	}

	return nil
}

// inline moves a small state into the stream's head. It deletes the stream's snapshot and events, which are then no
// longer needed.
func (p *partition) inline(batch *store.Batch, id event.StreamKey, stream *loadedStream) {
	if !p.mayFitInline(stream) {
		return
	}

	data, err := p.encoded(stream)
	if err != nil || len(data) > p.limits.inlineBytes {
		return // without an encoded state, its events are kept
	}

	if !stream.inlined {
		batch.DeleteSnapshot(id)
		batch.DeleteEvents(id, stream.head.Snapshot, stream.storedVersion)
	}

	stream.head.Inline = data
	stream.head.Snapshot = stream.head.Version
	stream.bytes = len(data)
}

// putSnapshot replaces the stream's stored events with its state.
func (p *partition) putSnapshot(batch *store.Batch, stream *loadedStream) error {
	data, err := p.encodeState(stream)
	storeHasEvents := !stream.inlined || stream.storedVersion == 0
	if err != nil && storeHasEvents {
		return nil //nolint:nilerr // the state can be replayed from the stored events
	}
	if err != nil {
		return fmt.Errorf("snapshot of %s/%s: %w", p.typ.Name, stream.id, err)
	}

	batch.PutSnapshot(stream.id, data)
	batch.DeleteEvents(stream.id, stream.head.Snapshot, stream.head.Version)
	stream.head.Snapshot = stream.head.Version
	stream.bytes = len(data)
	return nil
}

// close closes the store.
func (p *partition) close() error {
	p.abort()
	p.cache.close()
	if p.store == nil {
		return nil // the store was moved aside, and a new store could not be opened
	}

	return p.store.Close()
}

// emit passes a record of the transaction to the Kafka client.
type emit func(*kgo.Record)

// encoder encodes records. The partitions of a worker share one encoder. Its memory is reused after each transaction.
type encoder = record.Encoder
