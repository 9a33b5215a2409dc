// Package erasure contains the read model "personal_data", which erases data keys, and the queries that find the data
// of a subject.
//
// For each Forgotten event, the read model erases the keys of the earlier events of that stream and subject. Its
// checkpoint is in the same database as the keys. If the database is restored to an earlier time, the read model
// therefore erases the restored keys again. Applying an event twice changes nothing, so a rebuild is harmless.
//
// The table of keys is the index of a subject's streams. It lacks the events from before a field was marked, and the
// events whose keys are missing, for example after the database was restored. The read model indexes both kinds, so
// that an erasure finds their streams, too. It reads events without decrypting them, so it never waits for a key.
package erasure

import (
	"context"
	"embed"
	"io/fs"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Name is the name of the read model.
const Name = personal.Resource

//go:embed migrations/*.sql
var migrations embed.FS

// Projection returns the projection of the read model. It reads the logs of the aggregate types with personal fields.
// If there is no such type, its field Aggregates is empty, and it must not run.
func Projection(names pg.Names, types []*aggregates.Type) readmodel.Projection {
	var logs []string
	for _, typ := range types {
		if typ.Personal && !slices.Contains(logs, typ.Log()) {
			logs = append(logs, typ.Log())
		}
	}

	return readmodel.Projection{Model: model{names: names, schema: schemaOf(types)}, Aggregates: logs, Raw: true}
}

// model is the read model. It is immutable.
type model struct {
	names  pg.Names
	schema schema
}

var (
	_ readmodel.Queued   = model{}
	_ readmodel.Parallel = model{}
)

func (model) Name() string { return Name }

// SchemaVersion does not depend on the marks, because it must never decrease. See Store.HasOutdatedMarks.
func (model) SchemaVersion() int { return 1 }

func (model) Parallel() bool { return true }

func (model) Migrations() fs.FS { return readmodel.MigrationsIn(migrations, "migrations") }

func (model) Views() map[string]string {
	return map[string]string{
		"all_personal_data_forgotten":   "forgotten",
		"all_personal_data_unencrypted": "unencrypted",
		"all_personal_data_missing":     "missing",
		"all_personal_data_marks":       "marks",
	}
}

func (m model) Apply(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	var statements pgx.Batch
	if err := m.Queue(ctx, &statements, batch, readmodel.Tables{}); err != nil || statements.Len() == 0 {
		return err
	}

	return tx.SendBatch(ctx, &statements).Close()
}

func (m model) Queue(_ context.Context, statements *pgx.Batch, batch *readmodel.Batch, _ readmodel.Tables) error {
	var unencrypted subjectRows
	var keys keyRows
	seen := map[eventType]bool{}
	for i := range batch.Events {
		e := &batch.Events[i]
		if e.Type == personal.ForgottenType {
			if err := m.queueForgotten(statements, &e.Envelope); err != nil {
				return readmodel.Reject(e, err)
			}

			continue
		}

		seen[eventType{aggregate: e.Aggregate, name: e.Type}] = true
		keys.add(&e.Envelope)
		for _, subject := range m.schema.unencryptedSubjects(e.Envelope) {
			unencrypted.add(&e.Envelope, subject)
		}
	}

	unencrypted.queueUnencrypted(statements)
	keys.queueMissing(statements, keystore.KeysTable(m.names))
	m.schema.queueMarks(statements, seen)
	return nil
}

// queueForgotten adds the statements that record a Forgotten event and erase its keys.
func (m model) queueForgotten(statements *pgx.Batch, e *event.Envelope) error {
	var forgotten cqrsflowv1.Forgotten
	if err := codec.Unmarshal(e.ContentType, e.Data, &forgotten); err != nil {
		return err
	}

	var subject *string
	if !forgotten.AllSubjects {
		if personal.CheckSubject(forgotten.Subject) != nil {
			return nil // no key has such a subject, and PostgreSQL may be unable to store it
		}

		subject = &forgotten.Subject
	}

	statements.Queue(`
		INSERT INTO forgotten (stream, aggregate, tenant, version, subject, recorded_time, partition, event_offset)
		VALUES ($1, $2, $3, $4, $5, $6, $7, $8) ON CONFLICT DO NOTHING`,
		string(e.Stream), e.Aggregate, e.Tenant, int64(e.Version), subject, e.RecordedTime, e.Partition, e.Offset)
	statements.Queue(`UPDATE `+keystore.KeysTable(m.names)+` k SET `+keystore.SetErased("f.recorded_time")+`
		FROM forgotten f WHERE `+keystore.IsCovered+`
		AND (f.stream, f.aggregate, f.tenant, f.version) = ($1, $2, $3, $4)`,
		string(e.Stream), e.Aggregate, e.Tenant, int64(e.Version))
	return nil
}

// ApplyAgain destroys all keys that the Forgotten events in the read model cover, and returns their number. Call it at
// the end of a transaction that has added keys of past events. The read model waits until that transaction ends, and
// then applies further events to the new keys itself. If the read model does not exist yet, ApplyAgain does nothing.
func ApplyAgain(ctx context.Context, tx pgx.Tx, names pg.Names) (destroyed int64, err error) {
	view := names.SQL(`{views}.all_personal_data_forgotten`)
	var exists bool
	if err := tx.QueryRow(ctx, `SELECT to_regclass($1) IS NOT NULL`, view).Scan(&exists); err != nil || !exists {
		return 0, err
	}

	// Without the lock, a concurrent batch would not see the new keys, and this transaction would not see the batch.
	if _, err := tx.Exec(ctx, `LOCK TABLE `+view+` IN SHARE MODE`); err != nil {
		return 0, err
	}

	tag, err := tx.Exec(ctx, `UPDATE `+keystore.KeysTable(names)+` k SET `+keystore.SetDestroyed("f.recorded_time")+`
		FROM `+view+` f WHERE `+keystore.IsCovered)
	return tag.RowsAffected(), err
}
