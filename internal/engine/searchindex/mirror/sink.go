package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
)

const (
	// rowsPerRead is the number of rows that are read, and held in memory, at a time.
	rowsPerRead = 500
	// bulkBytes is the approximate size of a request. Proxies often reject more than 1 MiB.
	bulkBytes = 900 << 10
)

// sink sends rows to an index, and then stores the progress in PostgreSQL, through the embedded Sink.
type sink struct {
	runner.Sink
	store   *pgstore.Store
	index   Index
	version int
	// name is the name of the index.
	name string
	// table is the PostgreSQL table that records the index.
	table string
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return session{Session: stored, sink: s, partition: p}, nil
}

// session is the sink's runner.Session for one partition.
type session struct {
	runner.Session
	sink
	partition runner.Partition
}

// DeadLetters implements runner.Session. Streams that were dead-lettered because of their rows are retried once the
// rows are up to date.
func (s session) DeadLetters(ctx context.Context) ([]runner.DeadLetter, error) {
	letters, err := s.Session.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	var waiting []string
	for _, letter := range letters {
		if letter.IsDependent {
			waiting = append(waiting, string(letter.Stream))
		}
	}

	if len(waiting) == 0 {
		return letters, nil
	}

	staleRows, err := s.deadLetteredRows(ctx, waiting)
	for i := range letters {
		_, stillStale := staleRows[letters[i].Stream]
		if !stillStale && letters[i].IsDependent {
			letters[i].Retry = true
		}
	}

	return letters, err
}

// rejectStale rejects the events that the list has dead-lettered, because the rows do not include these events.
func (s session) rejectStale(ctx context.Context, batch *runner.Batch) error {
	ids := make([]string, len(batch.Events))
	for i := range batch.Events {
		ids[i] = string(batch.Events[i].Key())
	}

	staleFrom, err := s.deadLetteredRows(ctx, ids)
	if err != nil {
		return err
	}

	var rejections []error
	for i := range batch.Events {
		from, isStale := staleFrom[batch.Events[i].Key()]
		if isStale && batch.Events[i].Offset >= from {
			rejections = append(rejections, runner.Reject(&batch.Events[i], runner.ErrDependent))
		}
	}

	return errors.Join(rejections...)
}

// deadLetteredRows returns the streams that the list has dead-lettered, each with the offset of its first dead letter.
func (s session) deadLetteredRows(ctx context.Context, streams []string) (map[event.StreamKey]int64, error) {
	offsets := map[event.StreamKey]int64{}
	rows, _ := s.store.Pool().Query(ctx, `SELECT k.stream, min(k."offset") FROM {meta}.dead_letters k
		JOIN {meta}.consumers p ON p.consumer = k.consumer AND p.active_version = k.version
		WHERE k.consumer = $1 AND k.aggregate = $2 AND k.source = 'events' AND k.partition = $3
			AND k.stream = ANY($4) GROUP BY k.stream`,
		s.index.List.Name(), s.partition.Aggregate, s.partition.Number, streams)
	var stream event.StreamKey
	var from int64
	_, err := pgx.ForEachRow(rows, []any{&stream, &from}, func() error {
		offsets[stream] = from
		return nil
	})
	if err != nil {
		return nil, s.wrapError(ctx, "look for the dead letters", err)
	}

	return offsets, nil
}

// Apply implements runner.Session.
func (s session) Apply(ctx context.Context, batch *runner.Batch) error {
	if len(batch.Events) > 0 {
		inUse, err := s.checkRowsReady(ctx, batch)
		if err != nil {
			return err
		}

		if err := s.mirror(ctx, batch, inUse); err != nil {
			return err
		}

		if err := s.checkIndexUnchanged(ctx); err != nil {
			return err
		}
	}

	return s.Session.Apply(ctx, batch)
}

// checkIndexUnchanged returns runner.ErrHeld if PostgreSQL now records a different index for this version. That happens
// when the database was lost and recreated. A checkpoint must not be stored then, because it would count documents that
// only the former index contains. The sink is replaced once the loss has been detected.
func (s session) checkIndexUnchanged(ctx context.Context) error {
	var same bool
	sql := `SELECT EXISTS (SELECT FROM ` + s.table + ` WHERE $1 || suffix = $2)`
	if err := s.store.Pool().QueryRow(ctx, sql, s.index.indexName(""), s.name).Scan(&same); err != nil {
		return s.wrapError(ctx, "look for the index", err)
	}

	if !same {
		return runner.ErrHeld
	}

	return nil
}

// rowsAppliedSQL is true if the active version of the list has applied a batch, and has at least this program's schema
// version. rowsAppliedArgs returns its arguments.
const rowsAppliedSQL = `EXISTS (SELECT FROM {meta}.checkpoints c
	JOIN {meta}.consumers p ON p.consumer = c.consumer AND p.active_version = c.version
	JOIN {meta}.versions v ON v.consumer = c.consumer AND v.version = c.version
	WHERE c.consumer = $1 AND c.aggregate = $2 AND c.source = 'events' AND c.partition = $3
		AND c.topic_id = $4 AND c.next_offset > $5 AND v.schema_version >= $6)`

// rowsAppliedArgs returns the arguments of rowsAppliedSQL. The batch must have events.
func (s session) rowsAppliedArgs(batch *runner.Batch) []any {
	list := lists.Model{List: s.index.List}
	lastOffset := batch.Events[len(batch.Events)-1].Offset
	return []any{
		list.Name(), batch.Partition.Aggregate, batch.Partition.Number, batch.To.TopicID, lastOffset,
		list.SchemaVersion(),
	}
}

// checkRowsReady returns runner.ErrHeld until the rows include the batch's events, and rejects the events that the list
// has dead-lettered. It also returns runner.ErrHeld while the rows have an earlier schema version than this program, or
// are being rebuilt. Such rows would leave outdated documents in a new index. inUse reports whether searches use the
// index.
func (s session) checkRowsReady(ctx context.Context, batch *runner.Batch) (inUse bool, err error) {
	// The statement selects three values: whether the list has applied the batch and is not being rebuilt together with
	// this index, whether the list has dead letters in the partition, and whether the index is filled.
	var rowsReady, hasDeadLetters bool
	err = s.store.Pool().QueryRow(ctx, `SELECT `+rowsAppliedSQL+`
		AND NOT EXISTS (SELECT FROM {meta}.versions v JOIN {meta}.versions x ON x.state = v.state
			WHERE v.state = 'building' AND v.consumer = $1 AND x.consumer = $7 AND x.version = $8),
		EXISTS (SELECT FROM {meta}.dead_letters WHERE consumer = $1 AND partition = $3),
		EXISTS (SELECT FROM `+s.table+` WHERE filled)`,
		append(s.rowsAppliedArgs(batch), s.index.Name(), s.version)...).Scan(&rowsReady, &hasDeadLetters, &inUse)
	switch {
	case err != nil:
		return false, s.wrapError(ctx, "look for the rows", err)
	case !rowsReady:
		return false, runner.ErrHeld
	case hasDeadLetters:
		return inUse, s.rejectStale(ctx, batch)
	}

	return inUse, nil
}

// skipAge speeds up the filling of a new index. An event that is older than skipAge is skipped if its stream has later
// events. The document is then sent for one of the later events, so most documents are sent only once. Recent events
// are never skipped, so that a stream that changes constantly is sent, too. Once searches use the index, no event is
// skipped, because searches rely on the checkpoint.
const skipAge = time.Hour

// mirror sends the rows of the batch's streams, in as few requests as possible, because the server waits for its disk
// after each request.
func (s session) mirror(ctx context.Context, batch *runner.Batch, inUse bool) error {
	last := make(map[string]*event.Recorded, len(batch.Events)) // the last event of each stream
	for i := range batch.Events {
		last[string(batch.Events[i].Key())] = &batch.Events[i]
	}

	// Skip nothing when dead letters are retried. The later events of their streams may already have been read, so they
	// would not cause the document to be sent.
	sendAll := inUse || len(batch.RemoveDeadLetters) > 0
	var bulk elastic.Bulk
	var document []byte
	rejected := map[event.StreamKey]error{}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(last)), rowsPerRead) {
		rows, err := s.readRows(ctx, batch, ids, last)
		if err != nil {
			return err
		}

		for _, id := range ids {
			lastEvent := last[id]
			row, exists := rows[event.StreamKey(id)]
			if row.Version > lastEvent.Version && !sendAll && time.Since(lastEvent.RecordedTime) > skipAge {
				continue
			}

			document = document[:0]
			if exists {
				document = elastic.AppendDocument(document, s.index.List, row)
			}

			if bulk.Bytes()+len(document) > bulkBytes {
				if err := s.send(ctx, &bulk, rejected); err != nil {
					return err
				}
			}

			bulk.Add(event.StreamKey(id), max(lastEvent.Version, row.Version), document)
		}
	}

	if err := s.send(ctx, &bulk, rejected); err != nil {
		return err
	}

	// Searches find replaced documents until the next refresh. The receipt of an erasure relies on the checkpoint, so
	// erased data must be gone before the checkpoint moves.
	if inUse && slices.ContainsFunc(batch.Events, isForgotten) {
		if err := s.index.Client.Refresh(ctx, s.name); err != nil {
			return err
		}
	}

	return rejectEvents(batch, rejected)
}

func isForgotten(e event.Recorded) bool { return e.Type == personal.ForgottenType }

// rejectEvents rejects all events of the streams whose documents the index has rejected, because each event of a
// stream would send the same document.
func rejectEvents(batch *runner.Batch, rejected map[event.StreamKey]error) error {
	var rejections []error
	for i := range batch.Events {
		if reason := rejected[batch.Events[i].Key()]; reason != nil {
			rejections = append(rejections, runner.Reject(&batch.Events[i], reason))
		}
	}

	return errors.Join(rejections...)
}

// readRows reads the rows of the streams with these keys. lastEvents contains an event of each stream, by key. The
// error is runner.ErrHeld if the rows no longer include the batch. A crash of PostgreSQL can lose rows after
// checkRowsReady, and their outdated documents would stay in the index until the streams change again.
func (s session) readRows(
	ctx context.Context,
	batch *runner.Batch,
	keys []string,
	lastEvents map[string]*event.Recorded,
) (map[event.StreamKey]elastic.Row, error) {
	ids := make([]string, len(keys))
	tenants := make([]string, len(keys))
	for i, key := range keys {
		ids[i] = string(lastEvents[key].Stream)
		tenants[i] = lastEvents[key].Tenant
	}

	rowsByKey := make(map[event.StreamKey]elastic.Row, len(ids))
	var statements pgx.Batch // one transaction
	var isApplied bool
	statements.Queue(s.store.Pool().SQL(`SELECT `+rowsAppliedSQL), s.rowsAppliedArgs(batch)...).
		QueryRow(func(row pgx.Row) error { return row.Scan(&isApplied) })

	// Force the use of an index. PostgreSQL would plan a sequential scan while the table is nearly empty, and would
	// keep that plan for a while after the table has grown.
	statements.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	view := pgx.Identifier{s.store.Views(), s.index.List.AllRowsView()}.Sanitize()
	sql := `SELECT id, tenant, version, state, created_at, updated_at FROM ` + view + `
		WHERE (id, tenant) IN (SELECT * FROM unnest($1::text[], $2::text[]))`
	statements.Queue(sql, ids, tenants).Query(func(rows pgx.Rows) error {
		var row elastic.Row
		targets := []any{
			(*string)(&row.ID), &row.Tenant, (*int64)(&row.Version), &row.State, &row.Created, &row.Updated,
		}
		_, err := pgx.ForEachRow(rows, targets, func() error {
			rowsByKey[s.index.List.Type.At(row.Tenant, row.ID).Key()] = row
			return nil
		})
		return err
	})
	if err := s.store.Pool().SendBatch(ctx, &statements).Close(); err != nil {
		return nil, s.wrapError(ctx, "read the rows", err)
	}
	if !isApplied {
		return nil, runner.ErrHeld
	}

	return rowsByKey, nil
}

// send sends a bulk request, and adds invalid documents to the "rejected" map. Any other failure is returned as an
// error, because it may be temporary: the server is overloaded, or the index was deleted, or the index is read-only
// because a disk is full.
func (s session) send(ctx context.Context, bulk *elastic.Bulk, rejected map[event.StreamKey]error) error {
	failures, err := bulk.Send(ctx, s.index.Client, s.name)
	if err != nil {
		return err
	}

	for _, failure := range failures {
		if failure.Status != http.StatusBadRequest {
			return fmt.Errorf("%w: the search index %s does not accept documents: %d %w",
				event.ErrUnavailable, s.name, failure.Status, failure.Error)
		}

		rejected[failure.ID] = fmt.Errorf("the search index rejected the document: %w", failure.Error)
	}

	return nil
}

// wrapError marks an error of PostgreSQL as temporary. If ctx has ended, it returns the context's error instead.
func (s session) wrapError(ctx context.Context, action string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	return fmt.Errorf("%w: PostgreSQL: %s of %s: %w", event.ErrUnavailable, action, s.index.List.Name(), err)
}
