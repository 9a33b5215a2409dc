package lists

import (
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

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

	for _, field := range m.List.Alphabetical {
		keys := make([]string, count)
		for i, view := range views {
			keys[i] = field.OrderIn(view)
		}

		args = append(args, keys)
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
// for each standard column, followed by one for each relation (see usersOf), one for each time and amount, and one for
// each alphabetical field.
func (m Model) upsertSQL() string {
	argumentCount := 9 // those of the standard columns
	var columns, values, arguments, updates string
	add := func(column, array, value string) {
		argumentCount++
		columns += ", " + column
		arguments += fmt.Sprintf(", $%d::%s", argumentCount, array)
		updates += ", " + column + " = excluded." + column
		values += ", " + value
	}

	for _, relation := range m.List.Type.Relations {
		column := listing.RelationColumn(relation)
		if relation.Many {
			add(column, "text[]", "string_to_array("+column+", '"+userSeparator+"')")
		} else {
			add(column, "text[]", column)
		}
	}

	for _, field := range m.List.Stored {
		column := field.QuotedColumn()
		if field.Kind == listing.Money {
			add(column, "text[]", column+"::numeric")
		} else {
			add(column, "timestamptz[]", column)
		}
	}

	for _, field := range m.List.Alphabetical {
		add(field.OrderColumn(), "text[]", field.OrderColumn())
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
