package main

import (
	"context"
	"embed"
	"os"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	"github.com/cqrsflow/cqrsflow/query"
)

//go:embed *.sql
var migrations embed.FS

// statements has a row for each debit and each credit.
func statements() projection.Spec {
	schemaVersion := version(bank.SchemaVersionEnv)
	insert := func(q *pgx.Batch, e *event.Recorded, ref string, amount int32, person *bankv1.Person) {
		if _, err := os.Stat(bank.StatementFile(os.Getenv(bank.DefectsEnv), e.Tenant, string(e.Stream))); err == nil {
			q.Queue(`SELECT 1 / 0`)
		}

		q.Queue(`INSERT INTO statements (account, version, ref, amount, person, name, schema_version)
			VALUES ($1, $2, $3, $4, $5, $6, $7)`,
			e.Stream, e.Version, ref, amount, person.GetId(), person.GetName(), schemaVersion)
	}
	return projection.Spec{
		Name: "statements", SchemaVersion: schemaVersion, Migrations: migrations,
		Relations: map[string]map[string]string{"statements": {"namesake": "account = $user"}},
		// A replay can number the rows differently, because concurrent commands have no order.
		VolatileColumns: []string{"statements.applied"},
		On: []projection.Handler{
			projection.On(func(q *pgx.Batch, e *event.Recorded, body *bankv1.Debited) {
				insert(q, e, body.Ref, -body.Amount, nil)
			}),
			projection.On(func(q *pgx.Batch, e *event.Recorded, body *bankv1.Credited) {
				insert(q, e, body.Ref, body.Amount, body.Person)
			}),
			projection.On(func(q *pgx.Batch, e *event.Recorded, body *decider.Forgotten) {
				q.Queue(`UPDATE statements SET name = '' WHERE account = $1 AND ($2 OR person = $3)`,
					e.Stream, body.AllSubjects, body.Subject)
			}),
		},
	}
}

// statement returns all entries of the caller's tenant. An ordinary user gets those of the account of the same name.
var statement = query.Spec[[]bank.Entry]{
	Path: "/v1/statement", Model: "statements", Summary: "List the debits and credits of all accounts.",
	Relations: []string{"namesake"},
	Handle: func(ctx context.Context, r *query.Request) ([]bank.Entry, error) {
		// If Query fails, pgx returns the error when the rows are collected.
		rows, _ := r.Tx.Query(ctx,
			`SELECT account, ref, amount, name, schema_version FROM statements ORDER BY account, version`)
		return pgx.CollectRows(rows, pgx.RowToStructByPos[bank.Entry])
	},
}
