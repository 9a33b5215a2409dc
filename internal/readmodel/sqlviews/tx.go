package sqlviews

import (
	"cmp"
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
// names in each statement, and in the views and functions that it uses. That finds a shortcut, but does not stop an
// author who hides a name.
type restrictedTx struct {
	pgx.Tx
	names   pg.Names
	checked Checked
	// comment names the transaction's filters. It is empty if there are none.
	comment string
	// mistake is the first mistake of the handler, also in nested transactions. The statement still runs, because the
	// handler's result is withheld.
	mistake *error
}

// readRestricted calls read with a restrictedTx. After a mistake, it also withholds the error, which can quote a row.
func (c Caller) readRestricted(tx pgx.Tx, names pg.Names, filters []filter, read func(pgx.Tx) error) error {
	restricted := restrictedTx{Tx: tx, names: names, checked: c.Checked, mistake: new(error)}
	for _, f := range filters {
		restricted.comment += "\n-- " + f.schema
	}

	err := read(restricted)
	return cmp.Or(*restricted.mistake, err)
}

var (
	// changesCaller matches a statement that changes a setting on which the views rely.
	changesCaller = regexp.MustCompile(`\b((re)?set\s+(local\s+|session\s+)?"?|set_config\s*\(\s*')cqrsflow\.`)
	// internalSchema matches what follows the prefix in the name of a schema with tables or filters.
	internalSchema = regexp.MustCompile(`^(meta|accounts|\w+_v\d+|rows_[0-9a-f]{12})\b`)
)

const codeInFailedTransaction = "25P02"

func (tx restrictedTx) check(ctx context.Context, statement string) {
	tx.checkText("a statement", statement)
	if *tx.mistake != nil || tx.checked.contains(statement) {
		return
	}

	err := tx.checkObjects(ctx, statement, "", map[visit]bool{})
	if pg.SQLState(err) == codeInFailedTransaction { // The statement fails, too, unless it is a rollback.
		return
	}

	*tx.mistake = cmp.Or(*tx.mistake, err)
	if *tx.mistake == nil {
		tx.checked.add(statement)
	}
}

// checkText checks a statement or a definition. subject names it in errors.
func (tx restrictedTx) checkText(subject, text string) {
	text = strings.ToLower(text)
	if strings.Contains(text, "cqrsflow.") && changesCaller.MatchString(text) {
		tx.report(fmt.Errorf("%s changes the tenant, the user or another setting of cqrsflow", subject))
	}

	prefix := tx.names.Of("")
	for _, rest := range strings.Split(text, prefix)[1:] {
		if suffix := internalSchema.FindString(rest); suffix != "" {
			tx.report(fmt.Errorf("%s names the schema %s instead of a view", subject, prefix+suffix))
		}
	}
}

func (tx restrictedTx) report(mistake error) {
	if *tx.mistake == nil {
		*tx.mistake = fmt.Errorf("the caller may see only some rows, but %w", mistake)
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
	tx.check(ctx, sql)
	return tx.Tx.Query(ctx, tx.withComment(sql), args...)
}

// QueryRow implements pgx.Tx.
func (tx restrictedTx) QueryRow(ctx context.Context, sql string, args ...any) pgx.Row {
	tx.check(ctx, sql)
	return tx.Tx.QueryRow(ctx, tx.withComment(sql), args...)
}

// Exec implements pgx.Tx. Its statement can declare a cursor, or count rows.
func (tx restrictedTx) Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error) {
	tx.check(ctx, sql)
	return tx.Tx.Exec(ctx, sql, args...)
}

// Prepare implements pgx.Tx.
func (tx restrictedTx) Prepare(ctx context.Context, name, sql string) (*pgconn.StatementDescription, error) {
	tx.check(ctx, sql)
	return tx.Tx.Prepare(ctx, name, sql)
}

// SendBatch implements pgx.Tx.
func (tx restrictedTx) SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults {
	for _, queued := range batch.QueuedQueries {
		tx.check(ctx, queued.SQL)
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
