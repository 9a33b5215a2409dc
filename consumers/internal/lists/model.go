package lists

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"strings"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// migration creates the table. Model.Migrations adds the columns of the relations, the times and the amounts.
//
//go:embed states.sql.tmpl
var migration string

// withoutStatistics returns the statement that keeps ANALYZE from copying the values of a column into PostgreSQL's
// catalog, where they would outlive an erasure.
//
// It must not be applied to an existing table, because ANALYZE would then never replace the old statistics.
func withoutStatistics(column string) string {
	return "\nALTER TABLE states ALTER " + column + " SET STATISTICS 0;\n"
}

// Model is the read model of a list.
type Model struct{ List *listing.List }

var (
	_ readmodel.Indexed  = Model{}
	_ readmodel.Typed    = Model{}
	_ readmodel.Queued   = Model{}
	_ readmodel.Declared = Model{}
	_ readmodel.Related  = Model{}
	_ readmodel.Listed   = Model{}
)

// Projection returns the projection for the list's Model.
func Projection(list *listing.List) readmodel.Projection {
	return readmodel.Projection{
		Model: Model{list}, Aggregates: []string{list.Type.Name}, Coalesces: true, OwnsBodies: true,
	}
}

// Name returns the plural name of the aggregate type, such as "orders".
func (m Model) Name() string { return m.List.Name() }

// SchemaVersion implements readmodel.ReadModel.
func (m Model) SchemaVersion() int {
	return m.List.SchemaVersion()
}

// Migrations returns the migrations that create the table.
func (m Model) Migrations() fs.FS {
	var definitions, names string
	for _, relation := range m.List.Type.Relations {
		definitions += listing.RelationColumn(relation) + " " + columnType(relation) + " NOT NULL, "
		names += listing.RelationColumn(relation) + ", "
	}

	for _, field := range m.List.Stored {
		column, sqlType := field.SQL()
		definitions += column + " " + sqlType + ", "
		names += column + ", "
	}

	text := strings.NewReplacer("{column definitions}", definitions, "{columns}", names).Replace(migration)
	if m.List.Type.Personal {
		text += withoutStatistics("words")
	}

	for _, field := range m.List.Stored {
		if m.List.IsPersonal(field) {
			text += withoutStatistics(field.QuotedColumn())
		}
	}

	return fstest.MapFS{"00001_states.sql": {Data: []byte(text)}}
}

// Views returns the views for readers. They contain all columns except "snapshot" and "state_times", which can have
// data that the type's view omits. With multi-tenancy, the view with the list's name contains the rows of one tenant,
// and the view that List.AllRowsView names contains the rows of all tenants.
func (m Model) Views() map[string]string {
	views := map[string]string{m.Name(): "tenant_rows"}
	views[m.List.AllRowsView()] = "rows"
	return views
}

// AllRowsView implements readmodel.Listed.
func (m Model) AllRowsView() string { return m.List.AllRowsView() }

// Columns implements readmodel.Typed. The view has a column for each field of the list.
func (m Model) Columns() []string { return m.List.Columns() }

// Declares implements readmodel.Declared. It describes the fields that are indexed for search, and the relations.
func (m Model) Declares() string {
	names := []string{"search"}
	for _, t := range m.List.SearchFields {
		names = append(names, t.Name)
	}

	for _, relation := range m.List.Type.Relations {
		names = append(names, m.List.DescribeRelation(relation))
	}

	return strings.Join(names, " ")
}

// Indexes returns an index for each column or field by which rows can be filtered or sorted, and the indexes for
// relations, deadlines and full-text search.
func (m Model) Indexes() map[string]string {
	indexes := map[string]string{}
	if len(m.List.SearchFields) > 0 {
		// PostgreSQL collects new words in a pending list, and moves them into the index together, for a third of the
		// CPU time. The list is small (in KiB), because every search reads it, and one writer waits for the move.
		indexes["states_words_idx"] = "states USING gin (words) WITH (gin_pending_list_limit = 128)"
	}

	addIndex := func(definition string) { indexes[listing.IndexName(definition)] = definition }
	if m.List.Type.Tenanted {
		addIndex("states (tenant, id)")
	}

	addIndex(m.List.SortIndex("created_at"))
	addIndex(m.List.LookupIndex("updated_at")) // rows with the same time usually come from one Kafka transaction
	for _, relation := range m.List.Type.Relations {
		addIndex(m.List.RelationIndex(relation))
	}

	for _, field := range m.List.Fields {
		name, definition := m.List.FieldIndex(field)
		indexes[name] = definition
		if definition := m.List.ColumnIndex(field); definition != "" {
			addIndex(definition)
		}

		if field.IgnoreCase && !field.Repeated { // a hash index, so that values of any length fit
			addIndex("states USING hash ((" + listing.Caseless(field.UntruncatedSQL()) + "))")
		}
	}

	for _, deadline := range m.List.Deadlines {
		addIndex(deadline.DeadlineIndex())
	}

	return indexes
}

// SupersededIndexes returns the names of the indexes that are dropped once those of Indexes exist.
func (m Model) SupersededIndexes() (names []string) {
	for _, field := range m.List.Fields {
		names = append(names, m.List.SupersededIndexes(field)...)
	}

	return names
}

// streamID is the primary key of a row.
type streamID struct {
	id     event.StreamID
	tenant string
}

// compare orders rows by ID and tenant.
func (s streamID) compare(other streamID) int {
	return cmp.Or(strings.Compare(string(s.id), string(other.id)), strings.Compare(s.tenant, other.tenant))
}

// streamIDOf returns the primary key of the row that an event changes.
func streamIDOf(e *event.Recorded) streamID { return streamID{e.Stream, e.Tenant} }

// row is a row to which the events of a batch are applied.
type row struct {
	aggregates.Snapshot
	streamID
	created time.Time       // the recorded time of the event that has created the stream
	last    *event.Recorded // the stream's last event in the batch
}

// maxUpsertedEvents is the size of a batch up to which an upsert is faster than DELETE and COPY, which need more round
// trips.
const maxUpsertedEvents = 100

// Apply implements readmodel.ReadModel.
func (m Model) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if len(b.Events) > maxUpsertedEvents {
		return m.replaceRows(ctx, tx, b)
	}

	var q pgx.Batch
	if err := m.Queue(ctx, &q, b, readmodel.Tables{DB: tx}); err != nil {
		return err
	}

	if err := tx.SendBatch(ctx, &q).Close(); err != nil {
		return fmt.Errorf("store %s: %w", m.Name(), err)
	}

	return nil
}

// Queue implements readmodel.Queued.
func (m Model) Queue(ctx context.Context, q *pgx.Batch, b *readmodel.Batch, current readmodel.Tables) error {
	streams := streamsOf(b)
	stored, err := m.load(ctx, current, streams)
	if err != nil {
		return err
	}

	changed := make([]*row, 0, len(streams))
	for _, stream := range streams {
		before := stored[stream.streamID]
		after, err := m.fold(b, stream, before)
		if err != nil {
			return err
		}
		if after.Version > before.version {
			changed = append(changed, after)
		}
	}

	return m.store(q, changed)
}

// fold applies the events of a stream to its stored row, which is zero for a new stream.
func (m Model) fold(batch *readmodel.Batch, stream streamEvents, stored storedRow) (folded *row, err error) {
	folded = &row{streamID: stream.streamID, created: stored.created, last: stream.events[len(stream.events)-1]}
	folded.Version = stored.version
	folded.RecordedTime = stored.updated
	if stored.version == 0 {
		folded.State = m.List.Type.Initial()
	} else if folded.State, err = m.List.Type.Codec.DecodeState(stored.snapshot); err != nil {
		return nil, fmt.Errorf("state of %s: %w", stream.id, err)
	}

	for _, recorded := range stream.events {
		if err := m.applyEvent(batch, folded, recorded); err != nil {
			return nil, err
		}
	}

	return folded, nil
}

// applyEvent applies an event to its row, unless the row already includes the event.
func (m Model) applyEvent(batch *readmodel.Batch, target *row, recorded *event.Recorded) error {
	isNew, err := batch.Follows(recorded, target.Version)
	if err != nil || !isNew {
		return err
	}
	if target.created.IsZero() || aggregates.IsAbsent(target.State) {
		target.created = recorded.RecordedTime
	}

	target.Version, target.RecordedTime = recorded.Version, recorded.RecordedTime
	target.State, err = evolve(m.List.Type, target.State, recorded)
	return err
}

// load returns the rows as they are before the events. A stream whose first event is among the events needs no query.
func (m Model) load(
	ctx context.Context, tables readmodel.Tables, streams []streamEvents,
) (stored map[streamID]storedRow, err error) {
	var ids []streamID
	for _, stream := range streams {
		if stream.events[0].Version > 1 {
			ids = append(ids, stream.streamID)
		}
	}

	if len(ids) == 0 {
		return stored, nil
	}

	where, args := m.selecting(ids)

	var statements pgx.Batch
	table := "states"
	if tables.Schema != "" {
		table = pgx.Identifier{tables.Schema, table}.Sanitize()
		// PostgreSQL would keep using a plan that it created while the table was nearly empty.
		statements.Queue(`SELECT set_config('enable_seqscan', 'off', true)`)
	}

	statements.Queue(`SELECT `+storedColumns+` FROM `+table+` WHERE `+where, args...).Query(func(rows pgx.Rows) error {
		stored, err = collectStored(rows, len(ids))
		return err
	})
	if err := tables.DB.SendBatch(ctx, &statements).Close(); err != nil {
		return nil, fmt.Errorf("load %s: %w", m.Name(), err)
	}

	return stored, nil
}

// selecting returns the condition that selects the rows of some streams, and its arguments.
func (m Model) selecting(streams []streamID) (condition string, args []any) {
	ids := make([]string, len(streams))
	tenants := make([]string, len(streams))
	for i, s := range streams {
		ids[i] = string(s.id)
		tenants[i] = s.tenant
	}

	if m.List.Type.Tenanted {
		return `(id, tenant) IN (SELECT * FROM unnest($1::text[], $2::text[]))`, []any{ids, tenants}
	}

	return `id = ANY($1)`, []any{ids}
}

// storedRow contains the columns of a row from which a batch continues.
type storedRow struct {
	version          event.Version
	snapshot         []byte
	created, updated time.Time
}

// storedColumns are the columns that collectStored reads.
const storedColumns = "id, tenant, version, snapshot, created_at, updated_at"

func collectStored(rows pgx.Rows, expected int) (map[streamID]storedRow, error) {
	stored := make(map[streamID]storedRow, expected)
	var id streamID
	var next storedRow
	columns := []any{
		(*string)(&id.id), &id.tenant, (*int64)(&next.version), &next.snapshot, &next.created, &next.updated,
	}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		stored[id] = next
		return nil
	})
	return stored, err
}

// store queues the statement that writes the changed rows.
func (m Model) store(statements *pgx.Batch, changed []*row) error {
	count := len(changed)
	if count == 0 {
		return nil
	}

	ids := make([]string, count)
	versions := make([]int64, count)
	states := make([]*string, count)
	created := make([]time.Time, count)
	updated := make([]time.Time, count)
	snapshots := make([][]byte, count)
	words := make([]string, count)
	tenants := make([]string, count)
	times := make([]*string, count)
	views := make([]listing.EncodedView, count)
	for i, changedRow := range changed {
		encoded, err := m.encode(changedRow)
		if err != nil {
			return changedRow.rejectEncoding(err)
		}

		views[i] = encoded.view
		snapshots[i] = encoded.snapshot
		states[i] = nullableText(encoded.viewJSON)
		words[i] = m.List.Vector(changedRow.id, encoded.view)
		times[i] = nullableText(encoded.times)
		ids[i] = string(changedRow.id)
		versions[i] = int64(changedRow.Version)
		created[i] = changedRow.created
		updated[i] = changedRow.RecordedTime
		tenants[i] = changedRow.tenant
	}

	args := []any{ids, versions, states, created, updated, snapshots, words, tenants, times}
	for _, relation := range m.List.Type.Relations {
		users, err := usersOf(relation, changed)
		if err != nil {
			return err
		}

		args = append(args, users)
	}

	for _, field := range m.List.Stored {
		args = append(args, storedValues(field, views))
	}

	statements.Queue(m.upsertSQL(), args...)
	return nil
}

// storedValues returns the values of a time or an amount in some views, as an argument of upsertSQL.
func storedValues(field listing.Field, views []listing.EncodedView) any {
	if field.Kind == listing.Money {
		amounts := make([]string, len(views))
		for i, view := range views {
			amounts[i] = string(field.StoredValue(view).(pg.Numeric))
		}

		return amounts
	}

	times := make([]*time.Time, len(views))
	for i, view := range views {
		if value, isSet := field.StoredValue(view).(time.Time); isSet {
			times[i] = &value
		}
	}

	return times
}

func nullableText(text []byte) *string {
	if text == nil {
		return nil
	}

	return new(string(text))
}

// upsertSQL returns the statement that writes rows. Its arguments are arrays with an element for each row: one array
// for each standard column, followed by one for each relation (see usersOf), and one for each time and amount.
func (m Model) upsertSQL() string {
	const standardArguments = 9
	var columns, values, arguments, updates string
	for i, relation := range m.List.Type.Relations {
		column := listing.RelationColumn(relation)
		columns += ", " + column
		arguments += fmt.Sprintf(", $%d::text[]", standardArguments+i+1)
		updates += ", " + column + " = excluded." + column
		if relation.Many {
			values += ", string_to_array(" + column + ", '" + userSeparator + "')"
		} else {
			values += ", " + column
		}
	}

	for i, field := range m.List.Stored {
		column, sqlType := field.SQL()
		array := "timestamptz[]"
		if field.Kind == listing.Money {
			array = "text[]"
		}

		columns += ", " + column
		arguments += fmt.Sprintf(", $%d::%s", standardArguments+len(m.List.Type.Relations)+i+1, array)
		updates += ", " + column + " = excluded." + column
		values += ", " + column + "::" + sqlType
	}

	return `INSERT INTO states (id, version, state, created_at, updated_at, snapshot, words, bytes, tenant,
			state_times` + columns + `)
		SELECT id, version, state::jsonb, created_at, updated_at, snapshot, words::tsvector,
			coalesce(octet_length(state), 0), tenant, state_times::jsonb` + values + `
		FROM unnest($1::text[], $2::bigint[], $3::text[], $4::timestamptz[], $5::timestamptz[],
			$6::bytea[], $7::text[], $8::text[], $9::text[]` + arguments + `)
			AS u (id, version, state, created_at, updated_at, snapshot, words, tenant, state_times` + columns + `)
		ON CONFLICT (id, tenant) DO UPDATE
		SET version = excluded.version, state = excluded.state,
			created_at = excluded.created_at, updated_at = excluded.updated_at,
			snapshot = excluded.snapshot, words = excluded.words, bytes = excluded.bytes,
			state_times = excluded.state_times` + updates + `
		WHERE states.version < excluded.version`
}

// encodedState contains the values of the columns that are derived from a stream's state.
type encodedState struct {
	snapshot []byte // the complete state, from which the next batch continues
	// view and viewJSON are nil if the state has no view.
	view     listing.EncodedView
	viewJSON []byte
	times    []byte // JSON of listing.TimesOf, or nil if the view is the state itself
}

// rejectEncoding rejects the row's last event after an error of encode, such as for a time after the year 9999.
func (r *row) rejectEncoding(err error) error {
	return readmodel.Reject(r.last, fmt.Errorf("the resulting state cannot be encoded: %w", err))
}

// encode returns the columns that are derived from a row's state.
func (m Model) encode(changed *row) (encodedState, error) {
	aggregate := m.List.Type
	snapshot, err := aggregate.Codec.EncodeState(nil, changed.State)
	if err != nil {
		return encodedState{}, err
	}

	encoded := encodedState{snapshot: snapshot}
	if aggregate.Funcs.View != nil {
		times, err := aggregate.Codec.JSON(listing.TimesOf(changed.State.(proto.Message)))
		if err != nil {
			return encodedState{}, err
		}

		encoded.times = times
	}

	view := aggregate.View(changed.State)
	if view == nil {
		return encoded, nil
	}

	message := view.(proto.Message) // listing.New checks this type
	encoded.view = snapshot
	if aggregate.Funcs.View != nil {
		if encoded.view, err = codec.Marshal(message); err != nil {
			return encodedState{}, err
		}
	}

	viewJSON, err := codec.JSONFrom(encoded.view, message)
	if err != nil {
		return encodedState{}, err
	}

	encoded.viewJSON = projection.CleanJSON(viewJSON)
	return encoded, nil
}

// Parallel implements readmodel.Parallel. Partitions are independent, because each row belongs to one stream.
func (Model) Parallel() bool { return true }
