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

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgerror"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgmodel"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Model is the read model "history".
type Model struct{}

var (
	_ pgmodel.Indexed  = Model{}
	_ pgmodel.Retained = Model{}
	_ pgmodel.Queued   = Model{}
)

// Projection returns the projection for Model. It reads all events and outcomes.
func Projection() pgmodel.Projection {
	return pgmodel.Projection{Model: Model{}, Sources: []runner.Source{runner.Events, runner.Outcomes}, Raw: true}
}

// Name returns "history".
func (Model) Name() string { return "history" }

// SchemaVersion returns 6.
func (Model) SchemaVersion() int { return 6 }

// Migrations returns the migrations that create the tables.
func (Model) Migrations() fs.FS {
	sub, err := fs.Sub(migrations, "migrations")
	if err != nil {
		panic(err) // the name is a constant
	}

	return sub
}

// Views returns the views history_events and history_outcomes, which contain the rows of one tenant, and the views
// all_history_events and all_history_outcomes, which contain the rows of all tenants.
func (Model) Views() map[string]string {
	return map[string]string{
		"history_events":       "tenant_events",
		"history_outcomes":     "tenant_outcomes",
		"all_history_events":   "events",
		"all_history_outcomes": "outcomes",
	}
}

// Indexes returns the indexes for readers. Events are indexed by command, correlation ID and origin, and events of
// transactions also by subject. Outcomes without events are indexed by stream and command. Unsuccessful outcomes (kind
// > 1) are also indexed by command ID alone, correlation ID and origin.
func (Model) Indexes() map[string]string {
	return map[string]string{
		"events_causation":   "events (causation_id)",
		"events_correlation": "events (correlation_id) WHERE correlation_id IS NOT NULL",
		"events_origin":      "events (origin) WHERE origin IS NOT NULL",
		"events_subject":     "events (subject_aggregate, subject_stream, tenant) WHERE transaction IS NOT NULL",
		"eventless_origin":   "eventless (origin) WHERE origin IS NOT NULL AND kind > 1",
		"eventless_command":  "eventless (aggregate, stream, tenant, command_id)",
		"eventless_id":       "eventless (command_id) WHERE kind > 1",
		"eventless_refused":  "eventless (correlation_id COLLATE \"C\") WHERE kind > 1 AND correlation_id IS NOT NULL",
	}
}

// RetainedTables implements pgmodel.Retained.
func (Model) RetainedTables() []string { return []string{"eventless"} }

// Inherit implements pgmodel.Retained. It copies the outcomes that have expired from the log.
func (Model) Inherit(ctx context.Context, tx pgx.Tx, from string) error {
	old := pgx.Identifier{from, "eventless"}.Sanitize()
	_, err := tx.Exec(ctx, `INSERT INTO eventless SELECT o.* FROM `+old+` o WHERE NOT EXISTS (
		SELECT FROM eventless n
		WHERE n.aggregate = o.aggregate AND n.partition = o.partition AND n.outcome_offset <= o.outcome_offset)`)
	if err != nil {
		return fmt.Errorf("copy old outcomes: %w", err)
	}

	return nil
}

// Apply appends the batch.
func (Model) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	if err := checkContiguous(b); err != nil {
		return err
	}

	if len(b.Events) > 0 {
		fill := func(i int, row []any) error {
			fillEventRow(&b.Events[i].Envelope, row)
			return nil
		}
		if err := appendRows(ctx, tx, "events", eventColumns, len(b.Events), fill); err != nil {
			return err
		}
	}

	if len(b.Outcomes) == 0 {
		return nil
	}

	fill := func(i int, row []any) error { return fillOutcomeRow(&b.Outcomes[i], row) }
	return appendRows(ctx, tx, "eventless", outcomeColumns, len(b.Outcomes), fill)
}

// Queue implements pgmodel.Queued.
func (Model) Queue(_ context.Context, q *pgx.Batch, b *runner.Batch, _ pgmodel.Tables) error {
	for i := range b.Events {
		row := make([]any, len(eventColumns))
		fillEventRow(&b.Events[i].Envelope, row)
		q.Queue(insertEvent, row...)
	}

	for i := range b.Outcomes {
		row := make([]any, len(outcomeColumns))
		if err := fillOutcomeRow(&b.Outcomes[i], row); err != nil {
			return err
		}

		q.Queue(insertOutcome, row...)
	}

	return checkContiguous(b)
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
func checkContiguous(b *runner.Batch) error {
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
	row := make([]any, len(columns))
	next := 0
	source := pgx.CopyFromFunc(func() ([]any, error) {
		if next == count {
			return nil, nil
		}

		err := fill(next, row)
		next++
		return row, err
	})

	const uniqueViolation = "23505"
	_, err := tx.CopyFrom(ctx, pgx.Identifier{table}, columns, source)
	if pgerror.Code(err) == uniqueViolation {
		return fmt.Errorf("%w: append to history %s: the log repeats rows that are already there: %w",
			event.ErrCorrupt, table, err)
	}

	if err != nil {
		return fmt.Errorf("append to history %s: %w", table, err)
	}

	return nil
}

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
}

// fillEventRow writes the values of eventColumns to row.
func fillEventRow(e *event.Envelope, row []any) {
	data := e.Data
	if data == nil {
		data = []byte{}
	}

	copy(row, []any{
		e.Aggregate,
		string(e.Stream),
		int64(e.Version),
		postgres.Text(e.Type),
		e.Time,
		e.RecordedTime,
		postgres.Text(e.ContentType),
		data,
		nullableText(e.CausationID),
		nullableText(e.CorrelationID),
		nullableText(e.TraceParent),
		nullableText(e.Principal),
		e.CommandOffset,
		e.LastOfCommand,
		e.Partition,
		e.Offset,
		nullableText(e.Variant),
		nullableText(e.Origin),
		e.Tenant,
		e.Boundary,
		nullableText(e.Transaction.Type),
		nullableText(e.Transaction.Aggregate),
		nullableText(string(e.Transaction.Stream)),
	})
}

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
	"parked",
	"tenant",
	"boundary",
}

// fillOutcomeRow writes the values of outcomeColumns to row.
func fillOutcomeRow(o *event.Outcome, row []any) error {
	type eventRef struct {
		Type      string         `json:"type"`
		Sequence  event.Version  `json:"sequence"`
		Aggregate string         `json:"aggregate,omitempty"`
		Stream    event.StreamID `json:"stream,omitempty"`
	}
	var fields, events any
	if len(o.Fields) > 0 {
		clean := make([]event.FieldError, len(o.Fields))
		for i, f := range o.Fields {
			clean[i] = event.FieldError{Field: postgres.Text(f.Field), Message: postgres.Text(f.Message)}
		}

		encoded, err := json.Marshal(clean)
		if err != nil {
			return fmt.Errorf("field errors of command %s: %w", o.CommandID, err)
		}

		fields = encoded
	}

	if len(o.Events) > 0 {
		refs := make([]eventRef, len(o.Events))
		for i, r := range o.Events {
			refs[i] = eventRef{
				Type:      postgres.Text(r.Type),
				Sequence:  r.Version,
				Aggregate: r.Aggregate,
				Stream:    r.Stream,
			}
		}

		encoded, err := json.Marshal(refs)
		if err != nil {
			return fmt.Errorf("events of command %s: %w", o.CommandID, err)
		}

		events = encoded
	}

	copy(row, []any{
		o.Aggregate,
		postgres.Text(string(o.Stream)),
		postgres.Text(o.CommandID),
		int16(o.Kind),
		nullableText(o.Code),
		nullableText(o.Message),
		fields,
		int64(o.Version),
		events,
		nullableText(o.Position.String()),
		o.Replayed,
		nullableText(o.CorrelationID),
		nullableText(o.Principal),
		o.RecordedTime,
		o.Partition,
		o.CommandOffset,
		o.Offset,
		nullableText(o.Variant),
		nullableText(o.Command),
		nullableText(o.Origin),
		o.DeadLettered,
		o.Tenant,
		o.Boundary,
	})
	return nil
}

// nullableText returns the value for a text column in which NULL represents the empty string.
func nullableText(s string) any {
	if s == "" {
		return nil
	}

	return postgres.Text(s)
}

// Parallel implements pgmodel.Parallel. Partitions are independent, because the model only appends rows.
func (Model) Parallel() {}
