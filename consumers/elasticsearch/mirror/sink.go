package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// atOnce is how many rows are read at once, and so in memory.
	atOnce = 500
	// bulkBytes is the approximate size of a request. Proxies often refuse more than 1 MiB.
	bulkBytes = 900 << 10
)

// sink sends rows to an index, and then stores the progress in another sink.
type sink struct {
	runner.Sink
	store   *pgstore.Store
	index   Index
	version int
	// name is that of the index, table where PostgreSQL records it.
	name, table string
}

// Open implements runner.Sink.
func (s sink) Open(ctx context.Context, p runner.Partition) (runner.Session, error) {
	stored, err := s.Sink.Open(ctx, p)
	if err != nil {
		return nil, err
	}

	return session{stored, s, p}, nil
}

type session struct {
	runner.Session
	sink
	p runner.Partition
}

// rowIsParked is why a stream is parked here whose row does not include its latest events.
const rowIsParked = "its row is parked, and has to be updated first"

// DeadLetters implements runner.Session. Streams that were parked because of their rows are retried once these are up
// to date.
func (s session) DeadLetters(ctx context.Context) ([]runner.DeadLetter, error) {
	all, err := s.Session.DeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	var waiting []string
	for _, p := range all {
		if strings.Contains(p.Reason, rowIsParked) {
			waiting = append(waiting, string(p.Stream))
		}
	}

	if len(waiting) == 0 {
		return all, nil
	}

	parked, err := s.parkedRows(ctx, waiting)
	for i := range all {
		if _, still := parked[all[i].Stream]; !still && strings.Contains(all[i].Reason, rowIsParked) {
			all[i].Retry = true
		}
	}

	return all, err
}

// refuse refuses the events that the rows do not include because their streams are parked.
func (s session) refuse(ctx context.Context, b *runner.Batch) error {
	ids := make([]string, len(b.Events))
	for i := range b.Events {
		ids[i] = string(b.Events[i].Key())
	}

	parked, err := s.parkedRows(ctx, ids)
	if err != nil {
		return err
	}

	var refusals []error
	for i := range b.Events {
		if from, is := parked[b.Events[i].Key()]; is && b.Events[i].Offset >= from {
			refusals = append(refusals, runner.Reject(&b.Events[i], errors.New(rowIsParked)))
		}
	}

	return errors.Join(refusals...)
}

// parkedRows returns which of the streams are parked in the rows, and from which offset.
func (s session) parkedRows(ctx context.Context, streams []string) (map[event.StreamKey]int64, error) {
	out := map[event.StreamKey]int64{}
	rows, _ := s.store.Pool().Query(ctx, `SELECT k.stream, min(k."offset") FROM {meta}.parked k
		JOIN {meta}.projections p ON p.projection = k.projection AND p.active_version = k.version
		WHERE k.projection = $1 AND k.aggregate = $2 AND k.source = 'events' AND k.partition = $3 AND k.stream = ANY($4) GROUP BY k.stream`,
		s.index.List.Name(), s.p.Aggregate, s.p.Number, streams)
	var stream event.StreamKey
	var from int64
	if _, err := pgx.ForEachRow(rows, []any{&stream, &from}, func() error {
		out[stream] = from
		return nil
	}); err != nil {
		return nil, s.failed(ctx, "look for parked rows", err)
	}

	return out, nil
}

// Apply implements runner.Session.
func (s session) Apply(ctx context.Context, b *runner.Batch) error {
	if len(b.Events) > 0 {
		searched, err := s.await(ctx, b)
		if err != nil {
			return err
		}

		if err := s.mirror(ctx, b, searched); err != nil {
			return err
		}

		if err := s.current(ctx); err != nil {
			return err
		}
	}

	return s.Session.Apply(ctx, b)
}

// current returns runner.ErrHeld if the version has another index by now, because the database was lost and made again.
// Progress stored there would vouch for documents that only the former index has. The sink is replaced once that loss
// has been noticed.
func (s session) current(ctx context.Context) error {
	var same bool
	if err := s.store.Pool().QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+s.table+` WHERE $1 || suffix = $2)`,
		s.index.named(""), s.name).Scan(&same); err != nil {
		return s.failed(ctx, "look for the index", err)
	}

	if !same {
		return runner.ErrHeld
	}

	return nil
}

// await returns runner.ErrHeld until the rows include the batch's events, and refuses those that they have parked. Rows
// of an earlier schema version than this program's would leave old documents in a new index, and so would rows that are
// being replaced. It reports whether searches use the index.
func (s session) await(ctx context.Context, b *runner.Batch) (searched bool, err error) {
	rows := states.Model{List: s.index.List}
	var there, parked bool
	err = s.store.Pool().QueryRow(ctx, `SELECT EXISTS (SELECT FROM {meta}.checkpoints c
			JOIN {meta}.projections p ON p.projection = c.projection AND p.active_version = c.version
			JOIN {meta}.versions v ON v.projection = c.projection AND v.version = c.version
			WHERE c.projection = $1 AND c.aggregate = $2 AND c.source = 'events' AND c.partition = $3 AND c.topic_id = $4 AND c.next_offset > $5 AND v.schema_version >= $6)
		AND NOT EXISTS (SELECT FROM {meta}.versions v JOIN {meta}.versions x ON x.state = v.state
			WHERE v.state = 'building' AND v.projection = $1 AND x.projection = $7 AND x.version = $8),
		EXISTS (SELECT FROM {meta}.parked WHERE projection = $1 AND partition = $3),
		EXISTS (SELECT FROM `+s.table+` WHERE filled)`,
		rows.Name(), b.Partition.Aggregate, b.Partition.Number, b.To.TopicID, b.Events[len(b.Events)-1].Offset,
		rows.SchemaVersion(), s.index.Name(), s.version).Scan(&there, &parked, &searched)
	switch {
	case err != nil:
		return false, s.failed(ctx, "look for the rows", err)
	case !there:
		return false, runner.ErrHeld
	case parked:
		return searched, s.refuse(ctx, b)
	}

	return searched, nil
}

// settled is the age from which an event is not sent to a new index if its stream has later ones, because one of these
// will be. So it gets most documents once. A stream that changes all the time is sent nevertheless, and so is every
// stream once searches use the index, because they trust its checkpoint.
const settled = time.Hour

// mirror sends the rows of the batch's streams, in as few requests as possible: the server waits for its disk after
// each.
func (s session) mirror(ctx context.Context, b *runner.Batch, searched bool) error {
	last := make(map[string]*event.Recorded, len(b.Events)) // it stands for the other events of its stream
	for i := range b.Events {
		last[string(b.Events[i].Key())] = &b.Events[i]
	}

	all := searched || len(b.RemoveDeadLetters) > 0 // later events of these streams may have been read before
	var bulk elastic.Bulk
	var document []byte
	rejected := map[event.StreamKey]error{}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(last)), atOnce) {
		rows, err := s.rows(ctx, ids, last)
		if err != nil {
			return err
		}

		for _, id := range ids {
			e := last[id]
			row, there := rows[event.StreamKey(id)]
			if row.Version > e.Version && !all && time.Since(e.RecordedTime) > settled {
				continue
			}

			document = document[:0]
			if there {
				document = elastic.AppendDocument(document, s.index.List, row)
			}

			if bulk.Bytes()+len(document) > bulkBytes {
				if err := s.send(ctx, &bulk, rejected); err != nil {
					return err
				}
			}

			bulk.Add(event.StreamKey(id), max(e.Version, row.Version), document)
		}
	}

	if err := s.send(ctx, &bulk, rejected); err != nil {
		return err
	}

	return refuseRejected(b, rejected)
}

// refuseRejected refuses the events of the streams whose documents the index has rejected. Each of a stream's events
// would send the same document.
func refuseRejected(b *runner.Batch, rejected map[event.StreamKey]error) error {
	var refusals []error
	for i := range b.Events {
		if why := rejected[b.Events[i].Key()]; why != nil {
			refusals = append(refusals, runner.Reject(&b.Events[i], why))
		}
	}

	return errors.Join(refusals...)
}

func (s session) rows(
	ctx context.Context,
	keys []string,
	last map[string]*event.Recorded,
) (map[event.StreamKey]elastic.Row, error) {
	ids := make([]string, len(keys))
	tenants := make([]string, len(keys))
	for i, key := range keys {
		ids[i] = string(last[key].Stream)
		tenants[i] = last[key].Tenant
	}

	out := make(map[event.StreamKey]elastic.Row, len(ids))
	var q pgx.Batch // one transaction
	// a plan made for a nearly empty table would stay for a while
	q.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	q.Queue(`SELECT id, tenant, version, owner, state, created_at, updated_at FROM `+
		pgx.Identifier{s.store.Views(), s.index.List.AllRowsView()}.Sanitize()+`
		WHERE (id, tenant) IN (SELECT * FROM unnest($1::text[], $2::text[]))`, ids, tenants).
		Query(func(rows pgx.Rows) error {
			var r elastic.Row
			_, err := pgx.ForEachRow(rows,
				[]any{(*string)(&r.ID), &r.Tenant, (*int64)(&r.Version), &r.Owner, &r.State, &r.Created, &r.Updated},
				func() error {
					out[s.index.List.Type.At(r.Tenant, r.ID).Key()] = r
					return nil
				})
			return err
		})
	if err := s.store.Pool().SendBatch(ctx, &q).Close(); err != nil {
		return nil, s.failed(ctx, "read the rows", err)
	}

	return out, nil
}

// send sends a request. It adds invalid documents to rejected. Everything else may pass: the server has no
// room, or the index was deleted, or cannot be written because a disk is full.
func (s session) send(ctx context.Context, bulk *elastic.Bulk, rejected map[event.StreamKey]error) error {
	failures, err := bulk.Send(ctx, s.index.Client, s.name)
	if err != nil {
		return err
	}

	for _, f := range failures {
		if f.Status != http.StatusBadRequest {
			return fmt.Errorf("%w: the search index %s takes no documents: %d %w",
				event.ErrUnavailable, s.name, f.Status, f.Error)
		}

		rejected[f.ID] = fmt.Errorf("the search index refuses it: %w", f.Error)
	}

	return nil
}

func (s session) failed(ctx context.Context, doing string, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	return fmt.Errorf("%w: PostgreSQL: %s of %s: %w", event.ErrUnavailable, doing, s.index.List.Name(), err)
}
