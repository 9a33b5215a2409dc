package sqlviews

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// restrictedTx is the transaction of a restricted caller. Tables and settings can have no guard, so it looks for their
// names in each statement. That finds a shortcut, but does not stop an author who hides a name.
type restrictedTx struct {
	pgx.Tx
	// prefix begins the names of the system's schemas.
	prefix string
	// comment names the transaction's filters. It is empty if there are none.
	comment string
	// mistake is the first mistake of the handler, also in nested transactions. The statement still runs, because the
	// handler's result is withheld.
	mistake *error
}

// readRestricted calls read with a restrictedTx. After a mistake, it also withholds the error, which can quote a row.
func readRestricted(tx pgx.Tx, names pg.Names, filters []filter, read func(pgx.Tx) error) error {
	restricted := restrictedTx{Tx: tx, prefix: names.Of(""), mistake: new(error)}
	for _, f := range filters {
		restricted.comment += "\n-- " + f.schema
	}

	err := read(restricted)
	if *restricted.mistake != nil {
		return fmt.Errorf("the caller may see only some rows, but %w", *restricted.mistake)
	}

	return err
}

var (
	// changesCaller matches a statement that changes a setting on which the views rely.
	changesCaller = regexp.MustCompile(`\b((re)?set\s+(local\s+|session\s+)?"?|set_config\s*\(\s*')cqrsflow\.`)
	// internalSchema matches what follows the prefix in the name of a schema with tables or filters.
	internalSchema = regexp.MustCompile(`^(meta|accounts|\w+_v\d+|rows_[0-9a-f]{12})\b`)
)

func (tx restrictedTx) check(statement string) {
	text := strings.ToLower(statement)
	if strings.Contains(text, "cqrsflow.") && changesCaller.MatchString(text) {
		tx.report(errors.New("a statement changes the tenant, the user or another setting of cqrsflow"))
	}

	for _, rest := range strings.Split(text, tx.prefix)[1:] {
		if suffix := internalSchema.FindString(rest); suffix != "" {
			tx.report(fmt.Errorf("a statement names the schema %s instead of a view", tx.prefix+suffix))
		}
	}
}

func (tx restrictedTx) report(mistake error) {
	if *tx.mistake == nil {
		*tx.mistake = mistake
	}
}

// withComment gives each filter its own prepared statement. PostgreSQL would plan a shared one again whenever the
// search path differs from that of the previous caller.
func (tx restrictedTx) withComment(statement string) string {
	if isNameOfStatement := !strings.ContainsAny(statement, " \t\n"); isNameOfStatement {
		return statement
	}

	return statement + tx.comment
}

// Query implements pgx.Tx.
func (tx restrictedTx) Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error) {
	tx.check(sql)
	return tx.Tx.Query(ctx, tx.withComment(sql), args...)
}

// QueryRow implements pgx.Tx.
func (tx restrictedTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	tx.check(sql)
	return tx.Tx.QueryRow(ctx, tx.withComment(sql), args...)
}

// Exec implements pgx.Tx. Its statement can declare a cursor, or count rows.
func (tx restrictedTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	tx.check(sql)
	return tx.Tx.Exec(ctx, sql, args...)
}

// Prepare implements pgx.Tx.
func (tx restrictedTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	tx.check(sql)
	return tx.Tx.Prepare(ctx, name, sql)
}

// SendBatch implements pgx.Tx.
func (tx restrictedTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, queued := range batch.QueuedQueries {
		tx.check(queued.SQL)
	}

	return tx.Tx.SendBatch(ctx, batch)
}

// Begin implements pgx.Tx.
func (tx restrictedTx) Begin(ctx context.Context) (pgx.Tx, error) {
	nested, err := tx.Tx.Begin(ctx)
	if err != nil {
		return nil, err
	}

	tx.Tx = nested
	return tx, nil
}

// Conn implements pgx.Tx.
func (tx restrictedTx) Conn() *pgx.Conn {
	tx.report(errors.New("the handler uses Request.Tx.Conn, whose statements cannot be checked"))
	return tx.Tx.Conn()
}
