package history

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Model is the "history" read model. The "events" table contains all events, and the "totals" table counts them. The
// "eventless" table contains the outcomes of commands that appended no events. Triggers remove the texts of erased
// streams (00002_erasures.sql).
type Model struct{}

var (
	_ readmodel.Indexed  = Model{}
	_ readmodel.Retained = Model{}
	_ readmodel.Queued   = Model{}
	_ readmodel.Volatile = Model{}
)

// Projection returns the projection for Model. It reads all events and outcomes.
func Projection() readmodel.Projection {
	return readmodel.Projection{
		Model: Model{}, Sources: []readmodel.Source{readmodel.Events, readmodel.Outcomes},
		Raw: true,
	}
}

// Name returns "history".
func (Model) Name() string { return "history" }

// SchemaVersion returns the version of the tables' layout. Raising it causes a rebuild.
func (Model) SchemaVersion() int { return 9 }

// Migrations returns the migrations that create the tables.
func (Model) Migrations() fs.FS { return readmodel.MigrationsIn(migrations, "migrations") }

// Views returns the views history_events and history_outcomes, which contain the rows of one tenant, and the views
// all_history_events and all_history_outcomes, which contain the rows of all tenants. These views leave out deleted
// streams, which only the views with the suffix "_with_deleted" and all_history_refusals have.
func (Model) Views() map[string]string {
	return map[string]string{
		"history_events":       "tenant_events",
		"history_outcomes":     "tenant_outcomes",
		"all_history_events":   "served_events",
		"all_history_outcomes": "served_outcomes",
		"all_history_refusals": "refusals",

		"all_history_events_with_deleted":   "complete_events",
		"all_history_outcomes_with_deleted": "outcomes",
	}
}

// Indexes returns the indexes for readers. Events are indexed by command, correlation ID and origin, those of
// transactions also by target, and those of long streams by command offset. Outcomes without events are indexed by
// stream and command. Refusals, whose "kind" column is greater than 1, are also indexed by command ID alone,
// correlation ID and origin. A last column with a time or an offset gives the order of a page.
//
// DeleteExpired uses the index by age, and readstore.History.Summary uses the indexes whose names end in "summary".
// The block range index serves the SQL of users who select events by time, and costs writers almost nothing.
func (Model) Indexes() map[string]string {
	return map[string]string{
		"events_causation":   "events (causation_id)",
		"events_correlation": "events (correlation_id, recorded_time) WHERE correlation_id IS NOT NULL",
		"events_origin":      "events (origin) WHERE origin IS NOT NULL",
		"events_subject": "events (subject_aggregate, subject_stream, tenant, command_offset) " +
			"WHERE transaction IS NOT NULL",
		"events_commands":   "events (stream, aggregate, tenant, command_offset) WHERE " + readstore.LateEventSQL,
		"events_summary":    "events (aggregate, tenant, recorded_time) WHERE is_latest",
		"events_time":       "events USING brin (recorded_time) WITH (autosummarize = on)",
		"eventless_summary": "eventless (aggregate, tenant, kind)",
		"eventless_origin":  "eventless (origin) WHERE origin IS NOT NULL AND kind > 1",
		"eventless_command": "eventless (aggregate, stream, tenant, command_id)",
		"eventless_stream":  "eventless (aggregate, stream, tenant, command_offset)",
		"eventless_reactor": "eventless (reactor, recorded_time) WHERE reactor IS NOT NULL",
		"eventless_age":     "eventless (recorded_time)",
		"eventless_id":      "eventless (command_id, recorded_time) WHERE kind > 1",
		"eventless_refused": "eventless (correlation_id COLLATE \"C\", recorded_time) " +
			"WHERE kind > 1 AND correlation_id IS NOT NULL",
	}
}

// VolatileColumns implements readmodel.Volatile. The column depends on where the batches ended.
func (Model) VolatileColumns() []string { return []string{"is_latest"} }

// RetainedTables implements readmodel.Retained. Outcomes expire from the log, so a rebuild cannot restore all rows of
// the "eventless" table.
func (Model) RetainedTables() []string { return []string{"eventless"} }

// Inherit implements readmodel.Retained. It copies the outcomes that have expired from the log. They are taken from
// oldSchema, which contains the tables of the previous version.
func (Model) Inherit(ctx context.Context, tx pgx.Tx, oldSchema string) error {
	oldTable := pgx.Identifier{oldSchema, "eventless"}.Sanitize()
	// The columns are named, because the table of a later release, which is being rolled back, can have more.
	columns := strings.Join(outcomeColumns, ", ")
	// The new table has no statistics yet. A plan that reads it for each old row would take quadratic time.
	_, err := tx.Exec(ctx, `WITH rebuilt AS MATERIALIZED (
			SELECT aggregate, partition, min(outcome_offset) AS first_offset FROM eventless GROUP BY aggregate, partition
		) INSERT INTO eventless (`+columns+`) SELECT `+columns+` FROM `+oldTable+` o WHERE NOT EXISTS (
			SELECT FROM rebuilt n
			WHERE n.aggregate = o.aggregate AND n.partition = o.partition AND n.first_offset <= o.outcome_offset)`)
	if err != nil {
		return fmt.Errorf("copy old outcomes: %w", err)
	}

	return nil
}

// Apply appends the batch.
func (Model) Apply(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	if err := checkContiguous(batch); err != nil {
		return err
	}

	if len(batch.Events) > 0 {
		if err := appendEvents(ctx, tx, batch.Events); err != nil {
			return err
		}
	}

	if len(batch.Outcomes) == 0 {
		return nil
	}

	fill := func(i int, row []any) error { return fillOutcomeRow(&batch.Outcomes[i], row) }
	return appendRows(ctx, tx, "eventless", outcomeColumns, len(batch.Outcomes), fill)
}

// appendEvents appends events with COPY, and counts them.
func appendEvents(ctx context.Context, tx pgx.Tx, events []event.Recorded) error {
	added, isLatest := summarize(events)
	fill := func(i int, row []any) error {
		fillEventRow(&events[i].Envelope, isLatest[i], row)
		return nil
	}
	if err := appendRows(ctx, tx, "events", eventColumns, len(events), fill); err != nil {
		return err
	}

	var statements pgx.Batch
	added.queue(&statements)
	if err := tx.SendBatch(ctx, &statements).Close(); err != nil {
		return fmt.Errorf("count the events of the history: %w", err)
	}

	return nil
}

// Queue implements readmodel.Queued. It queues an INSERT statement for each event and outcome, and the totals.
func (Model) Queue(_ context.Context, statements *pgx.Batch, batch *readmodel.Batch, _ readmodel.Tables) error {
	added, isLatest := summarize(batch.Events)
	for i := range batch.Events {
		row := make([]any, len(eventColumns))
		fillEventRow(&batch.Events[i].Envelope, isLatest[i], row)
		statements.Queue(insertEvent, row...)
	}

	added.queue(statements)
	for i := range batch.Outcomes {
		row := make([]any, len(outcomeColumns))
		if err := fillOutcomeRow(&batch.Outcomes[i], row); err != nil {
			return err
		}

		statements.Queue(insertOutcome, row...)
	}

	return checkContiguous(batch)
}

var (
	insertEvent   = insertStatement("events", eventColumns)
	insertOutcome = insertStatement("eventless", outcomeColumns)
)

// insertStatement returns the statement that adds one row.
func insertStatement(table string, columns []string) string {
	values := make([]string, len(columns))
	for i := range values {
		values[i] = "$" + strconv.Itoa(i+1)
	}

	return fmt.Sprintf("INSERT INTO %s (%s) VALUES (%s)", table, strings.Join(columns, ", "),
		strings.Join(values, ", "))
}

// checkContiguous checks that the versions within a batch have no gaps. Across batches, the log's order and the primary
// key ensure this.
func checkContiguous(b *readmodel.Batch) error {
	last := make(map[event.Address]event.Version, len(b.Events))
	for i := range b.Events {
		e := &b.Events[i]
		if previous, ok := last[e.Address()]; ok && e.Version != previous+1 && !b.Gaps[e.Key()] {
			return fmt.Errorf("%w: %s has version %d at offset %d, after %d",
				event.ErrCorrupt, e.Address(), e.Version, e.Offset, previous)
		}

		last[e.Address()] = e.Version
	}

	return nil
}

// appendRows appends count rows with COPY. fill writes the values of row i.
func appendRows(
	ctx context.Context,
	tx pgx.Tx,
	table string,
	columns []string,
	count int,
	fill func(i int, row []any) error,
) error {
	err := pg.Copy(ctx, tx, table, columns, func(rows *pg.CopyWriter) error {
		row := make([]any, len(columns))
		for i := range count {
			if err := fill(i, row); err != nil {
				return err
			}

			if err := rows.Row(row...); err != nil {
				return err
			}
		}

		return nil
	})

	const uniqueViolation = "23505"
	if pg.SQLState(err) == uniqueViolation {
		return fmt.Errorf("%w: append to history %s: the log repeats rows that are already there: %w",
			event.ErrCorrupt, table, err)
	}
	if err != nil {
		return fmt.Errorf("append to history %s: %w", table, err)
	}

	return nil
}

// eventColumns lists the columns of the "events" table, in the order in which fillEventRow writes their values.
var eventColumns = []string{
	"aggregate",
	"stream",
	"version",
	"type",
	"time",
	"recorded_time",
	"content_type",
	"data",
	"causation_id",
	"correlation_id",
	"traceparent",
	"principal",
	"command_offset",
	"last_of_command",
	"partition",
	"event_offset",
	"variant",
	"origin",
	"tenant",
	"boundary",
	"transaction",
	"subject_aggregate",
	"subject_stream",
	"metadata",
	"reactions",
	"is_latest",
}

// fillEventRow writes the values of eventColumns to row.
func fillEventRow(envelope *event.Envelope, isLatest bool, row []any) {
	data := envelope.Data
	if data == nil {
		data = []byte{}
	}

	var metadata any // nil is stored as NULL
	if len(envelope.Metadata) > 0 {
		encoded, _ := json.Marshal(envelope.Metadata) // a map of strings can always be encoded
		metadata = json.RawMessage(encoded)
	}

	// The view complete_events fills in the usual values.
	var effectiveTime, contentType, reactions any
	if !envelope.Time.Equal(envelope.RecordedTime) {
		effectiveTime = envelope.Time
	}
	if envelope.ContentType != codec.ContentTypeProtobuf {
		contentType = projection.CleanText(envelope.ContentType)
	}
	if envelope.Reactions != 0 {
		reactions = int64(envelope.Reactions)
	}

	copy(row, []any{
		envelope.Aggregate,
		string(envelope.Stream),
		int64(envelope.Version),
		projection.CleanText(envelope.Type),
		effectiveTime,
		envelope.RecordedTime,
		contentType,
		data,
		nullableText(envelope.CausationID),
		nullableText(envelope.CorrelationID),
		nullableText(envelope.TraceParent),
		nullableText(envelope.Principal),
		envelope.CommandOffset,
		envelope.LastOfCommand,
		envelope.Partition,
		envelope.Offset,
		nullableText(envelope.Variant),
		nullableText(envelope.Origin),
		envelope.Tenant,
		envelope.Boundary,
		nullableText(envelope.Transaction.Type),
		nullableText(envelope.Transaction.Aggregate),
		nullableText(string(envelope.Transaction.Stream)),
		metadata,
		reactions,
		isLatest,
	})
}

// outcomeColumns lists the columns of the "eventless" table, in the order in which fillOutcomeRow writes their values.
var outcomeColumns = []string{
	"aggregate",
	"stream",
	"command_id",
	"kind",
	"code",
	"message",
	"fields",
	"version",
	"events",
	"position",
	"replayed",
	"correlation_id",
	"principal",
	"recorded_time",
	"partition",
	"command_offset",
	"outcome_offset",
	"variant",
	"command",
	"origin",
	"dead_lettered",
	"tenant",
	"boundary",
	"reactor",
}

// fillOutcomeRow writes the values of outcomeColumns to row.
func fillOutcomeRow(outcome *wire.Outcome, row []any) error {
	type eventRef struct {
		Type      string         `json:"type"`
		Sequence  event.Version  `json:"sequence"`
		Aggregate string         `json:"aggregate,omitempty"`
		Stream    event.StreamID `json:"stream,omitempty"`
	}
	// Each of these stays nil, which is stored as NULL, or becomes JSON.
	var fields, events any
	if len(outcome.Fields) > 0 {
		clean := make([]event.FieldError, len(outcome.Fields))
		for i, f := range outcome.Fields {
			clean[i] = event.FieldError{Field: projection.CleanText(f.Field), Message: projection.CleanText(f.Message)}
		}

		encoded, err := json.Marshal(clean)
		if err != nil {
			return fmt.Errorf("field errors of command %s: %w", outcome.CommandID, err)
		}

		fields = json.RawMessage(encoded)
	}

	if len(outcome.Events) > 0 {
		refs := make([]eventRef, len(outcome.Events))
		for i, ref := range outcome.Events {
			refs[i] = eventRef{
				Type:      projection.CleanText(ref.Type),
				Sequence:  ref.Version,
				Aggregate: ref.Aggregate,
				Stream:    ref.Stream,
			}
		}

		encoded, err := json.Marshal(refs)
		if err != nil {
			return fmt.Errorf("events of command %s: %w", outcome.CommandID, err)
		}

		events = json.RawMessage(encoded)
	}

	tenant := outcome.Tenant
	if outcome.TenantUnverified {
		tenant = readstore.UnverifiedMark + tenant
	}

	copy(row, []any{
		outcome.Aggregate,
		projection.CleanText(string(outcome.Stream)),
		projection.CleanText(outcome.CommandID),
		int16(outcome.Kind),
		nullableText(outcome.Code),
		nullableText(outcome.Message),
		fields,
		int64(outcome.Version),
		events,
		nullableText(outcome.Position.String()),
		outcome.Replayed,
		nullableText(outcome.CorrelationID),
		nullableText(outcome.Principal),
		outcome.RecordedTime,
		outcome.Partition,
		outcome.CommandOffset,
		outcome.Offset,
		nullableText(outcome.Variant),
		nullableText(outcome.Command),
		nullableText(outcome.Origin),
		outcome.DeadLettered,
		tenant,
		outcome.Boundary,
		nullableText(outcome.Reactor),
	})
	return nil
}

// nullableText returns the value for a text column in which NULL represents the empty string.
func nullableText(s string) any {
	if s == "" {
		return nil
	}

	return projection.CleanText(s)
}

// Parallel implements readmodel.Parallel. Partitions are independent, because each has its own streams.
func (Model) Parallel() bool { return true }
