// Package erasures deletes erased users again if they reappear in the database. It is a projection of the UserErased
// events in the log.
//
// An account is deleted before its erasure event is recorded. If the account still exists when the event arrives, the
// database was restored from a backup, or a standby that had missed the latest changes took over. In that case, ended
// sessions may have reappeared too, so the projection ends all sessions. The projection's checkpoint is in the same
// database, so a restore also moves the checkpoint back, and the projection reads the later erasures again. It also
// adds the erasure to the accounts' table audit if that lacks it, so that an import does not create the user again.
//
// The projection's table is also the [Queue] of users whose personal data in the application's streams must be erased.
package erasures

import (
	"embed"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
)

//go:embed migrations/*.sql
var migrations embed.FS

// Name is the name of the projection.
const Name = "erasures"

// Spec specifies the projection "erasures". The schema of the accounts must exist.
func Spec(names pg.Names) projection.Spec {
	files := readmodel.MigrationsIn(migrations, "migrations")
	return projection.Spec{Name: Name, SchemaVersion: 1, Migrations: files, On: []projection.Handler{
		projection.On(func(q *pgx.Batch, e *event.Recorded, body *userv1.UserErased) {
			q.Queue(`INSERT INTO erasures (user_id, recorded_at) VALUES ($1, $2)`,
				string(e.Stream), body.GetRecordedAt().AsTime())
			q.Queue(names.SQL(`WITH back AS (DELETE FROM {accounts}.users WHERE id = $1 RETURNING id)
				DELETE FROM {accounts}.sessions WHERE EXISTS (SELECT FROM back)`), string(e.Stream))
			q.Queue(names.SQL(`INSERT INTO {accounts}.audit (at, user_id, event, changed_by)
				SELECT $2, $1, 'UserErased', ''
				WHERE NOT EXISTS (SELECT FROM {accounts}.audit WHERE user_id = $1 AND event = 'UserErased')`),
				string(e.Stream), body.GetRecordedAt().AsTime())
		}),
	}}
}

// Projection returns [Spec] together with the events that it reads.
func Projection(names pg.Names) readmodel.Projection {
	return readmodel.Projection{
		Model:      consumerserver.CustomModel(Spec(names)),
		Aggregates: []string{"user"},
		Wants:      map[string][]string{"user": {codec.NameOf[*userv1.UserErased]()}},
	}
}
