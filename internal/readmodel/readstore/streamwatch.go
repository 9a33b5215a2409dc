package readstore

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// comparePause is the minimum time between two comparisons of a StreamWatcher.
const comparePause = 250 * time.Millisecond

// StreamWatcher reports the changes of single streams of one aggregate type in one read model. Whenever the read model
// advances, one statement reads the versions of all watched streams. It is safe for concurrent use.
type StreamWatcher struct {
	waiter *Waiter
	model  Model
	typ    *aggregates.Type
	// versionsSQL selects an array with the versions of the given streams, in their order.
	versionsSQL string

	mu      sync.Mutex
	streams map[event.Address]*watchedStream
	// stop ends the goroutine that runs while there are streams.
	stop context.CancelFunc
}

type watchedStream struct {
	watches int
	// version is that of the last comparison. It is 0 before the first one, and if the stream's row is missing or not
	// current. The stream then counts as changed whenever the read model advances.
	version event.Version
	// changed is closed and replaced after each change.
	changed chan struct{}
}

// WatchRows returns the StreamWatcher for the rows of a list.
func (w *Waiter) WatchRows(list *listing.List) *StreamWatcher {
	states := NewStates(w.cfg.Pool, list)
	version := "SELECT version" + states.from + "WHERE id = given.stream AND NOT EXISTS (" + states.otherSchema + ")"
	if list.Type.Tenanted {
		version += " AND tenant = given.tenant"
	}

	return w.newStreamWatcher(list.Name(), list.Type, version)
}

// WatchEvents returns the StreamWatcher for the events of an aggregate type in the history.
func (w *Waiter) WatchEvents(typ *aggregates.Type) *StreamWatcher {
	view := pgx.Identifier{w.cfg.Pool.Views(), "all_history_events_with_deleted"}.Sanitize()
	return w.newStreamWatcher(HistoryModel.Name, typ, "SELECT version FROM "+view+" WHERE aggregate = '"+typ.Name+
		"' AND tenant = given.tenant AND stream = given.stream ORDER BY version DESC LIMIT 1")
}

// newStreamWatcher takes a query for the version of the stream "given". The names in it need no escaping, because they
// were validated when they were registered.
func (w *Waiter) newStreamWatcher(model string, typ *aggregates.Type, versionSQL string) *StreamWatcher {
	isDeadLettered := fmt.Sprintf(DeadLetteredSQL, "'"+model+"'", "given.key", "'"+typ.Log()+"'")
	return &StreamWatcher{
		waiter: w,
		model:  Model{Name: model, Aggregates: []string{typ.Log()}},
		typ:    typ,
		versionsSQL: `SELECT ARRAY(
			SELECT CASE WHEN ` + isDeadLettered + ` THEN 0 ELSE coalesce((` + versionSQL + `), 0) END::bigint
			FROM unnest($1::text[], $2::text[], $3::text[]) WITH ORDINALITY AS given (tenant, stream, key, number)
			ORDER BY number)`,
		streams: map[event.Address]*watchedStream{},
	}
}

// StreamWatch follows one stream until it is closed.
type StreamWatch struct {
	watcher *StreamWatcher
	address event.Address
}

// Watch begins to follow a stream of the tenant in ctx.
func (w *StreamWatcher) Watch(ctx context.Context, id event.StreamID) (*StreamWatch, error) {
	tenant, err := w.typ.Tenant(ctx)
	if err != nil {
		return nil, err
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.streams) == 0 {
		var lifetime context.Context
		lifetime, w.stop = context.WithCancel(context.Background())
		_, moved := w.waiter.Watch(w.model)
		go w.follow(lifetime, moved)
	}

	address := w.typ.At(tenant, id)
	if w.streams[address] == nil {
		w.streams[address] = &watchedStream{changed: make(chan struct{})}
	}

	w.streams[address].watches++
	return &StreamWatch{watcher: w, address: address}, nil
}

// Changed is like the channel of Waiter.Watch, but stays open if only other streams change. A caller that reads the
// stream after the call misses none of its events.
func (s *StreamWatch) Changed() <-chan struct{} {
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	return s.watcher.streams[s.address].changed
}

// Close ends the watch. Call it once.
func (s *StreamWatch) Close() {
	w := s.watcher
	w.mu.Lock()
	defer w.mu.Unlock()

	stream := w.streams[s.address]
	stream.watches--
	if stream.watches == 0 {
		delete(w.streams, s.address)
	}
	if len(w.streams) == 0 {
		w.stop()
	}
}

func (w *StreamWatcher) follow(lifetime context.Context, moved <-chan struct{}) {
	for {
		select {
		case <-moved:
		case <-lifetime.Done():
			return
		}

		_, moved = w.waiter.Watch(w.model) // before the comparison, so that no change is missed
		w.compare(lifetime)
		if backoff.Sleep(lifetime, comparePause) != nil {
			return
		}
	}
}

// compare reports the streams whose versions have changed. After an error, it reports all of them, so that their
// readers find the error themselves.
func (w *StreamWatcher) compare(lifetime context.Context) {
	var streams []*watchedStream
	var tenants, ids, keys []string
	w.mu.Lock()
	for address, stream := range w.streams {
		streams = append(streams, stream)
		tenants = append(tenants, address.Tenant)
		ids = append(ids, string(address.Stream))
		keys = append(keys, string(address.Key()))
	}
	w.mu.Unlock()

	ctx, cancel := context.WithTimeout(context.WithoutCancel(lifetime), readTimeout) // canceling costs a connection
	defer cancel()
	var versions []event.Version
	if err := w.waiter.cfg.Pool.QueryRow(ctx, w.versionsSQL, tenants, ids, keys).Scan(&versions); err != nil {
		versions = make([]event.Version, len(streams))
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if lifetime.Err() != nil { // The streams may belong to a later goroutine, which has newer versions.
		return
	}

	for i, stream := range streams {
		if versions[i] == 0 || versions[i] != stream.version {
			close(stream.changed)
			stream.version, stream.changed = versions[i], make(chan struct{})
		}
	}
}
