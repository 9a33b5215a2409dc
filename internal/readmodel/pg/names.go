package pg

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
)

// Names are the names of a system's schemas. The zero value uses the default prefix, "cqrsflow".
type Names struct {
	// Prefix is the system's prefix, as in the names of its topics.
	Prefix string
}

func (n Names) prefix() string { return cmp.Or(n.Prefix, "cqrsflow") }

// separatorReplacer replaces the characters of a prefix that would need quotes in SQL.
var separatorReplacer = strings.NewReplacer(".", "_", "-", "_")

// Of returns the name of a schema: "shop_eu_views" for the prefix "shop.eu" and the suffix "views". No schema is named
// after the prefix alone. The database user often has that name, and PostgreSQL searches a schema with the user's name
// before the "public" schema.
func (n Names) Of(suffix string) string {
	return strings.ToLower(separatorReplacer.Replace(n.prefix())) + "_" + suffix
}

// Views returns the schema with the views through which readers see the read models.
func (n Names) Views() string { return n.Of("views") }

// Meta returns the schema with the checkpoints, versions and dead letters of all read models.
func (n Names) Meta() string { return n.Of("meta") }

// Accounts returns the schema with the users' accounts.
func (n Names) Accounts() string { return n.Of("accounts") }

// Limits returns the schema with the counters of the gateway's shared rate limits.
func (n Names) Limits() string { return n.Of("limits") }

// Version returns the schema with the tables of a read model's version, such as "cqrsflow_orders_v1".
func (n Names) Version(model string, version int) string {
	return n.Of(fmt.Sprintf("%s_v%d", model, version))
}

// SQL returns a statement with the quoted names of the schemas in place of {views}, {meta}, {accounts} and {limits}.
func (n Names) SQL(statement string) string {
	for _, suffix := range [...]string{"views", "meta", "accounts", "limits"} {
		placeholder := "{" + suffix + "}"
		if strings.Contains(statement, placeholder) {
			statement = strings.ReplaceAll(statement, placeholder, pgx.Identifier{n.Of(suffix)}.Sanitize())
		}
	}

	return statement
}

// DB is a pool of connections for the statements of one system. Query, QueryRow and Exec expand the schema names in a
// statement with Names.SQL. Transactions and batches do not. It is safe for concurrent use.
type DB struct {
	*pgxpool.Pool
	Names
	// Local is a statement that runs at the start of each transaction, and changes settings for that transaction only.
	// It may be empty.
	Local string
}

// Begin starts a transaction with the default options, and executes Local in it.
func (d DB) Begin(ctx context.Context) (pgx.Tx, error) { return d.BeginTx(ctx, pgx.TxOptions{}) }

// BeginTx starts a transaction, and executes Local in the same round trip.
func (d DB) BeginTx(ctx context.Context, options pgx.TxOptions) (pgx.Tx, error) {
	if options.BeginQuery == "" {
		options.BeginQuery = "BEGIN " + string(options.AccessMode)
		if options.IsoLevel != "" {
			options.BeginQuery += " ISOLATION LEVEL " + string(options.IsoLevel)
		}
	}

	options.BeginQuery += "; " + d.Local
	return d.Pool.BeginTx(ctx, options)
}

// Query expands the schema names in the statement, and calls the pool's Query.
func (d DB) Query(ctx context.Context, statement string, args ...any) (pgx.Rows, error) {
	return d.Pool.Query(ctx, d.SQL(statement), args...)
}

// QueryRow expands the schema names in the statement, and calls the pool's QueryRow.
func (d DB) QueryRow(ctx context.Context, statement string, args ...any) pgx.Row {
	return d.Pool.QueryRow(ctx, d.SQL(statement), args...)
}

// Exec expands the schema names in the statement, and calls the pool's Exec.
func (d DB) Exec(ctx context.Context, statement string, args ...any) (pgconn.CommandTag, error) {
	return d.Pool.Exec(ctx, d.SQL(statement), args...)
}
