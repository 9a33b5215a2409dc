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
	_ pgmodel.Indexed = Model{}
	_ pgmodel.Lasting = Model{}
	_ pgmodel.Queued  = Model{}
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

// Views returns the views history_events and history_outcomes, which show one tenant, and those with all_ before their
// names.
func (Model) Views() map[string]string {
	return map[string]string{
		"history_events":       "tenant_events",
		"history_outcomes":     "tenant_outcomes",
		"all_history_events":   "events",
		"all_history_outcomes": "outcomes",
	}
}

// Indexes returns those that find the events of a command, those with a correlation ID, and the other outcomes by
// command and, if it was refused, by its ID alone and by correlation ID. Both are found by origin, too, and the events
// of transactions by their subject.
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

// Lasts implements pgmodel.Lasting.
func (Model) Lasts() []string { return []string{"eventless"} }

// Inherit implements pgmodel.Lasting. It copies the outcomes before the first one that the log still has.
func (Model) Inherit(ctx context.Context, tx pgx.Tx, from string) error {
	old := pgx.Identifier{from, "eventless"}.Sanitize()
	_, err := tx.Exec(ctx, `INSERT INTO eventless SELECT o.* FROM `+old+` o WHERE NOT EXISTS (
		SELECT FROM eventless n WHERE n.aggregate = o.aggregate AND n.partition = o.partition AND n.outcome_offset <= o.outcome_offset)`)
	if err != nil {
		return fmt.Errorf("copy old outcomes: %w", err)
	}

	return nil
}

// Apply appends the batch.
func (Model) Apply(ctx context.Context, tx pgx.Tx, b *runner.Batch) error {
	if err := contiguous(b); err != nil {
		return err
	}

	if len(b.Events) > 0 {
		if err := appendRows(ctx, tx, "events", eventColumns, len(b.Events), func(i int, row []any) error {
			eventRow(&b.Events[i].Envelope, row)
			return nil
		}); err != nil {
			return err
		}
	}

	if len(b.Outcomes) > 0 {
		return appendRows(ctx, tx, "eventless", outcomeColumns, len(b.Outcomes), func(i int, row []any) error {
			return outcomeRow(&b.Outcomes[i], row)
		})
	}

	return nil
}

// Queue implements pgmodel.Queued.
func (Model) Queue(_ context.Context, q *pgx.Batch, b *runner.Batch, _ pgmodel.Tables) error {
	for i := range b.Events {
		row := make([]any, len(eventColumns))
		eventRow(&b.Events[i].Envelope, row)
		q.Queue(insertEvent, row...)
	}

	for i := range b.Outcomes {
		row := make([]any, len(outcomeColumns))
		if err := outcomeRow(&b.Outcomes[i], row); err != nil {
			return err
		}

		q.Queue(insertOutcome, row...)
	}

	return contiguous(b)
}

var insertEvent, insertOutcome = insert("events", eventColumns), insert("eventless", outcomeColumns)

// insert returns the statement that adds one row.
func insert(table string, columns []string) string {
	values := make([]string, len(columns))
	for i := range values {
		values[i] = "$" + strconv.Itoa(i+1)
	}

	return "INSERT INTO " + table + " (" + strings.Join(columns, ", ") + ") VALUES (" + strings.Join(values, ", ") + ")"
}

// contiguous checks that the versions within a batch have no gaps. Across batches, the log's order and the primary
// key ensure this.
func contiguous(b *runner.Batch) error {
	last := make(map[event.Address]event.Version, len(b.Events))
	for i := range b.Events {
		e := &b.Events[i]
		if v, ok := last[e.Address()]; ok && e.Version != v+1 && !b.Gaps[e.Key()] {
			return fmt.Errorf("%w: %s has version %d at offset %d, after %d",
				event.ErrCorrupt, e.Address(), e.Version, e.Offset, v)
		}

		last[e.Address()] = e.Version
	}

	return nil
}

func appendRows(
	ctx context.Context,
	tx pgx.Tx,
	table string,
	columns []string,
	n int,
	fill func(int, []any) error,
) error {
	row := make([]any, len(columns))
	at := 0
	_, err := tx.CopyFrom(ctx, pgx.Identifier{table}, columns,
		pgx.CopyFromFunc(func() ([]any, error) {
			if at == n {
				return nil, nil
			}

			at++
			return row, fill(at-1, row)
		}))
	if pgerror.Code(err) == "23505" { // unique_violation
		return fmt.Errorf("%w: append to history %s: the log repeats rows that are already there: %w",
			event.ErrCorrupt, table, err)
	}

	if err != nil {
		return fmt.Errorf("append to history %s: %w", table, err)
	}

	return nil
}

var eventColumns = []string{
	"aggregate", "stream", "version", "type", "time", "recorded_time", "content_type", "data",
	"causation_id",
	"correlation_id", "traceparent", "principal", "command_offset", "last_of_command", "partition", "event_offset",
	"variant", "origin",
	"tenant", "boundary", "transaction", "subject_aggregate", "subject_stream",
}

func eventRow(e *event.Envelope, row []any) {
	data := e.Data
	if data == nil {
		data = []byte{}
	}

	row[0], row[1], row[2], row[3] = e.Aggregate, string(e.Stream), int64(e.Version), postgres.Text(e.Type)
	row[4], row[5], row[6], row[7] = e.Time, e.RecordedTime, postgres.Text(e.ContentType), data
	row[8], row[9], row[10], row[11] = text(
		e.CausationID), text(e.CorrelationID), text(e.TraceParent), text(e.Principal)
	row[12], row[13], row[14], row[15] = e.CommandOffset, e.LastOfCommand, e.Partition, e.Offset
	row[16], row[17], row[18], row[19] = text(e.Variant), text(e.Origin), e.Tenant, e.Boundary
	row[20], row[21], row[22] = text(
		e.Transaction.Type), text(e.Transaction.Aggregate), text(string(e.Transaction.Stream))
}

var outcomeColumns = []string{
	"aggregate", "stream", "command_id", "kind", "code", "message", "fields", "version",
	"events", "position",
	"replayed", "correlation_id", "principal", "recorded_time", "partition", "command_offset", "outcome_offset",
	"variant", "command", "origin", "parked",
	"tenant", "boundary",
}

func outcomeRow(o *event.Outcome, row []any) error {
	type ref struct {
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

		text, err := json.Marshal(clean)
		if err != nil {
			return fmt.Errorf("field errors of command %s: %w", o.CommandID, err)
		}

		fields = text
	}

	if len(o.Events) > 0 {
		refs := make([]ref, len(o.Events))
		for i, r := range o.Events {
			refs[i] = ref{Type: postgres.Text(r.Type), Sequence: r.Version, Aggregate: r.Aggregate, Stream: r.Stream}
		}

		text, err := json.Marshal(refs)
		if err != nil {
			return fmt.Errorf("events of command %s: %w", o.CommandID, err)
		}

		events = text
	}

	row[0], row[1], row[2], row[3] = o.Aggregate, postgres.Text(
		string(o.Stream)), postgres.Text(o.CommandID), int16(o.Kind)
	row[4], row[5], row[6], row[7], row[8] = text(o.Code), text(o.Message), fields, int64(o.Version), events
	row[9], row[10], row[11], row[12] = text(o.Position.String()), o.Replayed, text(o.CorrelationID), text(o.Principal)
	row[13], row[14], row[15], row[16] = o.RecordedTime, o.Partition, o.CommandOffset, o.Offset
	row[17], row[18], row[19], row[20] = text(o.Variant), text(o.Command), text(o.Origin), o.DeadLettered
	row[21], row[22] = o.Tenant, o.Boundary
	return nil
}

// text returns nil for the empty string.
func text(s string) any {
	if s == "" {
		return nil
	}

	return postgres.Text(s)
}

// Parallel implements pgmodel.Parallel: it only appends.
func (Model) Parallel() {}
