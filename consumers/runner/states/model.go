// Package states has the read model that every aggregate type can have without code. It has one row per stream with
// the current state, which is folded by the type's own decider.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
package states

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

//go:embed migrations
var migrations embed.FS

// Model is the read model of a collection.
type Model struct{ Collection *listing.Collection }

var (
	_ pgmodel.Indexed  = Model{}
	_ pgmodel.Typed    = Model{}
	_ pgmodel.Queued   = Model{}
	_ pgmodel.Declared = Model{}
)

// Projection returns the projection for the collection's Model.
func Projection(c *listing.Collection) pgmodel.Projection {
	return pgmodel.Projection{Model: Model{c}, Aggregates: []string{c.Type.Name}}
}

// Name returns the type's plural.
func (m Model) Name() string { return m.Collection.Name() }

// SchemaVersion returns a number that grows with the type's version, so that raising it rebuilds the rows.
func (m Model) SchemaVersion() int {
	return m.Collection.SchemaVersion()
}

// Migrations returns the migrations that create the table.
func (m Model) Migrations() fs.FS {
	sub, err := fs.Sub(migrations, "migrations")
	if err != nil {
		panic(err) // the name is a constant of this package
	}

	return sub
}

// Views returns the view for readers. It has all columns except snapshot, which only this package uses. With tenants,
// it has the rows of one, and another view those of all.
func (m Model) Views() map[string]string {
	views := map[string]string{m.Name(): "tenant_rows"}
	views[m.Collection.AllRows()] = "rows"
	return views
}

// Columns implements pgmodel.Typed: the view has a column for each field of the collection.
func (m Model) Columns() []string { return m.Collection.Columns() }

// Declares implements pgmodel.Declared: the texts whose words are in the rows.
func (m Model) Declares() string {
	names := []string{"search"}
	for _, t := range m.Collection.Texts {
		names = append(names, t.Name)
	}

	return strings.Join(names, " ")
}

// Indexes returns an index for each column or field by which rows can be filtered or sorted, and those for owners and
// words.
func (m Model) Indexes() map[string]string {
	out := map[string]string{}
	if len(m.Collection.Texts) > 0 {
		// With fastupdate, a transaction would now and then write the words of thousands of others, for half a second.
		out["states_words_idx"] = "states USING gin (words) WITH (fastupdate = off)"
	}

	define := func(definition string) { out[listing.IndexName(definition)] = definition }
	tenanted := m.Collection.Type.Tenanted
	if tenanted {
		define("states (tenant, id)")
	}

	define(m.Collection.SortIndex("created_at"))
	define(m.Collection.SortIndex("updated_at"))
	if m.Collection.Owned {
		define(m.Collection.SortIndex("owner"))
	}

	for _, f := range m.Collection.Fields {
		define(m.Collection.FieldIndex(f))
		if f.IgnoreCase && !f.Repeated { // a hash index, so that values of any length fit
			define("states USING hash ((" + listing.Caseless(f.Whole()) + "))")
		}

		if tenanted && f.Kind == listing.Time { // for deadlines, which look at all tenants
			by, _ := f.SQL()
			define("states ((" + by + "))")
		}
	}

	return out
}

// streamID is the primary key of a row.
type streamID struct {
	id     event.StreamID
	tenant string
}

func (s streamID) compare(other streamID) int {
	return cmp.Or(cmp.Compare(s.id, other.id), cmp.Compare(s.tenant, other.tenant))
}

func idOf(e *event.Recorded) streamID { return streamID{e.Stream, e.Tenant} }

// row is a row to which the events of a batch are applied.
type row struct {
	aggregates.Snapshot
	streamID
	stored  event.Version
	created time.Time
	last    *event.Recorded // the last event applied to it
}

// atOnce is how many streams are in memory at a time. Their states may be large, and each is in memory three times.
const atOnce = 500

// Apply implements pgmodel.ReadModel.
func (m Model) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	for _, events := range byStreams(b.Events, atOnce) {
		var q pgx.Batch
		if err := m.fold(ctx, &q, b, events, pgmodel.Tables{DB: tx}); err != nil {
			return err
		}

		if err := tx.SendBatch(ctx, &q).Close(); err != nil {
			return fmt.Errorf("store %s: %w", m.Name(), err)
		}
	}

	return nil
}

// Queue implements pgmodel.Queued.
func (m Model) Queue(ctx context.Context, q *pgx.Batch, b *runner.Batch, current pgmodel.Tables) error {
	return m.fold(ctx, q, b, byStreams(b.Events, len(b.Events))[0], current)
}

// byStreams divides events into groups with all events of at most n streams, so that each row is written once.
func byStreams(events []event.Recorded, n int) (groups [][]*event.Recorded) {
	of := make(map[streamID]int, len(events))
	for i := range events {
		e := &events[i]
		group, seen := of[idOf(e)]
		if !seen {
			group = len(of) / n
			of[idOf(e)] = group
		}

		if group == len(groups) {
			groups = append(groups, make([]*event.Recorded, 0, min(len(events), 2*n)))
		}

		groups[group] = append(groups[group], e)
	}

	return groups
}

// fold queues the statement that stores the rows after the events.
func (m Model) fold(
	ctx context.Context,
	q *pgx.Batch,
	b *runner.Batch,
	events []*event.Recorded,
	current pgmodel.Tables,
) error {
	rows, err := m.load(ctx, current, events)
	if err != nil {
		return err
	}

	for _, e := range events {
		r := rows[idOf(e)]
		next, err := b.Follows(e, r.Version)
		if err != nil {
			return err
		}
		if !next {
			continue
		}
		if r.created.IsZero() {
			r.created = e.RecordedTime
		}

		r.last = e
		r.Snapshot = aggregates.Snapshot{
			State:        m.Collection.Type.Update(r.State, e.Body),
			Version:      e.Version,
			RecordedTime: e.RecordedTime,
		}
	}

	return m.store(q, rows)
}

// load returns the rows before the events. A stream that begins among them needs no query.
func (m Model) load(ctx context.Context, from pgmodel.Tables, events []*event.Recorded) (map[streamID]*row, error) {
	rows := make(map[streamID]*row, min(len(events), atOnce))
	var stored []streamID
	for _, e := range events {
		id := idOf(e)
		if rows[id] == nil {
			rows[id] = &row{streamID: id, Snapshot: m.Collection.Type.EmptySnapshot()}
			if e.Version > 1 {
				stored = append(stored, id)
			}
		}
	}

	if len(stored) == 0 {
		return rows, nil
	}

	slices.SortFunc(stored, streamID.compare)
	ids := make([]string, len(stored))
	tenants := make([]string, len(stored))
	for i, s := range stored {
		ids[i], tenants[i] = string(s.id), s.tenant
	}

	where, args := `id = ANY($1)`, []any{ids}
	if m.Collection.Type.Tenanted {
		where = `(id, tenant) IN (SELECT * FROM unnest($1::text[], $2::text[]))`
		args = append(args, tenants)
	}

	var q pgx.Batch
	table := "states"
	if from.Schema != "" {
		table = pgx.Identifier{from.Schema, table}.Sanitize()
		// a plan made for a nearly empty table would stay for a while
		q.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	}

	q.Queue(`SELECT id, tenant, version, snapshot, created_at FROM `+table+` WHERE `+where, args...).
		Query(func(stored pgx.Rows) error {
			return m.scan(stored, rows)
		})
	if err := from.DB.SendBatch(ctx, &q).Close(); err != nil {
		return nil, fmt.Errorf("load %s: %w", m.Name(), err)
	}

	return rows, nil
}

func (m Model) scan(stored pgx.Rows, rows map[streamID]*row) error {
	var id streamID
	var version event.Version
	var snapshot []byte
	var created time.Time
	_, err := pgx.ForEachRow(stored, []any{(*string)(&id.id), &id.tenant, &version, &snapshot, &created}, func() error {
		state, err := m.Collection.Type.Codec.DecodeState(snapshot)
		if err != nil {
			return fmt.Errorf("state of %s: %w", id.id, err)
		}

		r := rows[id]
		r.State = state
		r.Version = version
		r.stored = version
		r.created = created
		return nil
	})
	return err
}

func (m Model) store(q *pgx.Batch, rows map[streamID]*row) error {
	changed := make([]*row, 0, len(rows))
	for _, r := range rows {
		if r.Version > r.stored {
			changed = append(changed, r)
		}
	}

	n := len(changed)
	if n == 0 {
		return nil
	}

	slices.SortFunc(changed, func(a, b *row) int { return a.compare(b.streamID) })
	ids := make([]string, n)
	versions := make([]int64, n)
	owners := make([]string, n)
	states := make([]*string, n)
	created := make([]time.Time, n)
	updated := make([]time.Time, n)
	snapshots := make([][]byte, n)
	words := make([]string, n)
	tenants := make([]string, n)
	for i, r := range changed {
		t := m.Collection.Type
		var err error
		if snapshots[i], err = t.Codec.EncodeState(nil, r.State); err == nil {
			if view := t.View(r.State); view != nil {
				var json []byte
				json, err = t.Codec.JSON(view)
				text := string(postgres.JSON(json))
				states[i] = &text
				words[i] = m.Collection.Vector(r.id, view.(proto.Message)) // see listing.New
			}
		}

		if err != nil { // such as a time after the year 9999
			return runner.Reject(r.last, fmt.Errorf("the resulting state cannot be encoded: %w", err))
		}

		ids[i] = string(r.id)
		versions[i] = int64(r.Version)
		owners[i] = postgres.Text(t.OwnerOf(r.id, r.State))
		created[i] = r.created
		updated[i] = r.RecordedTime
		tenants[i] = r.tenant
	}

	q.Queue(`INSERT INTO states (id, version, owner, state, created_at, updated_at, snapshot, words, bytes, tenant)
		SELECT id, version, owner, state::jsonb, created_at, updated_at, snapshot, words::tsvector, coalesce(octet_length(state), 0), tenant
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::text[], $5::timestamptz[], $6::timestamptz[], $7::bytea[], $8::text[], $9::text[])
			AS u (id, version, owner, state, created_at, updated_at, snapshot, words, tenant)
		ON CONFLICT (id, tenant) DO UPDATE SET version = excluded.version, owner = excluded.owner, state = excluded.state,
			updated_at = excluded.updated_at, snapshot = excluded.snapshot, words = excluded.words, bytes = excluded.bytes
		WHERE states.version < excluded.version`,
		ids, versions, owners, states, created, updated, snapshots, words, tenants)
	return nil
}

// Parallel implements pgmodel.Parallel: each row is that of one stream.
func (Model) Parallel() {}
