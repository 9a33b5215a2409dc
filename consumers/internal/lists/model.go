package lists

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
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
	_ readmodel.Folding  = Model{}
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

	for _, field := range m.List.Alphabetical {
		definitions += field.OrderColumn() + ` text COLLATE "C" NOT NULL, `
		names += field.OrderColumn() + ", "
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

	for _, field := range m.List.Alphabetical {
		if m.List.Type.Personal {
			text += withoutStatistics(field.OrderColumn())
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

// Declares implements readmodel.Declared. It describes the searched and the alphabetical fields, and the relations.
func (m Model) Declares() string {
	names := []string{"search"}
	for _, t := range m.List.SearchFields {
		names = append(names, t.Name)
	}

	for _, relation := range m.List.Type.Relations {
		names = append(names, m.List.DescribeRelation(relation))
	}

	for _, field := range m.List.Alphabetical {
		names = append(names, "alphabetical "+field.Name)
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

	if len(m.List.SearchFields) > 0 { // for the few rows in which a search can miss a phrase
		addIndex("states (tenant) WHERE " + listing.MayBeLongSQL)
	}

	for _, field := range m.List.Alphabetical {
		addIndex(m.List.SortIndex(field.OrderColumn()))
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

// maxUpsertedEvents is the size of a batch up to which an upsert of all rows is faster than applyInBulk, which needs
// more round trips.
const maxUpsertedEvents = 100

// Apply implements readmodel.ReadModel.
func (m Model) Apply(ctx context.Context, tx pgx.Tx, b *readmodel.Batch) error {
	if len(b.Events) > maxUpsertedEvents {
		return m.applyInBulk(ctx, tx, b)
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
	stored, err := m.load(ctx, current, streams, math.MaxInt)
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
	ctx context.Context, tables readmodel.Tables, streams []streamEvents, maxBytes int,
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
	statements := tables.NewBatch()
	query := statements.Queue(`SELECT `+storedColumns+` FROM `+tables.Name("states")+` WHERE `+where, args...)
	query.Query(func(rows pgx.Rows) error {
		stored, err = collectStored(rows, len(ids), maxBytes)
		return err
	})
	if err := tables.DB.SendBatch(ctx, statements).Close(); err != nil {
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

func collectStored(rows pgx.Rows, expected, maxBytes int) (map[streamID]storedRow, error) {
	stored := make(map[streamID]storedRow, expected)
	var id streamID
	var next storedRow
	columns := []any{
		(*string)(&id.id), &id.tenant, (*int64)(&next.version), &next.snapshot, &next.created, &next.updated,
	}
	_, err := pgx.ForEachRow(rows, columns, func() error {
		stored[id] = next
		if maxBytes -= len(next.snapshot); maxBytes < 0 {
			return readmodel.ErrFoldIsFull
		}

		return nil
	})
	return stored, err
}

// Parallel implements readmodel.Parallel. Partitions are independent, because each row belongs to one stream.
func (Model) Parallel() bool { return true }
