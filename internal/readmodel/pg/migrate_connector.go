package pg

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3/database"

	"github.com/cqrsflow/cqrsflow/event"
)

// connector opens connections on which migrations find and create their tables in one schema.
type connector struct {
	driver.Connector
	// path is the assignment of the search path, without SET.
	path string
}

// newConnector returns a connector for a schema. It keeps the hooks of the pool's configuration.
func newConnector(cfg *pgxpool.Config, schema string) connector {
	before := stdlib.OptionBeforeConnect(cfg.BeforeConnect)
	after := stdlib.OptionAfterConnect(cfg.AfterConnect)
	return connector{
		Connector: stdlib.GetConnector(*cfg.ConnConfig.Copy(), before, after),
		path:      "search_path = " + pgx.Identifier{schema}.Sanitize(),
	}
}

// Connect implements driver.Connector.
func (c connector) Connect(ctx context.Context) (driver.Conn, error) {
	opened, err := c.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}

	conn := opened.(*stdlib.Conn)
	if Pooled(conn.Conn()) {
		return pooledConn{conn, c.path}, nil
	}

	if _, err := conn.Conn().Exec(ctx, "SET "+c.path+"; "+LiftSessionTimeouts); err != nil {
		return nil, errors.Join(err, conn.Close())
	}

	return conn, nil
}

// pooledConn is a connection through a pooler. It sets the search path in each transaction, because a setting for the
// session would affect other clients of the pooler.
type pooledConn struct {
	*stdlib.Conn
	// path is the assignment of the search path, without SET.
	path string
}

// BeginTx implements driver.ConnBeginTx.
func (c pooledConn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, options)
	if err != nil {
		return nil, err
	}

	if _, err := c.Conn.Conn().Exec(ctx, "SET LOCAL "+c.path+"; "+LiftTimeouts); err != nil {
		return nil, errors.Join(err, tx.Rollback())
	}

	return tx, nil
}

// ExecContext implements driver.ExecerContext. It rejects a statement outside a transaction, because the search path is
// not set there and the statement would run in another schema.
func (c pooledConn) ExecContext(
	ctx context.Context,
	statement string,
	args []driver.NamedValue,
) (driver.Result, error) {
	const statusIdle = 'I' // no transaction is open
	if c.Conn.Conn().PgConn().TxStatus() == statusIdle {
		return nil, fmt.Errorf("%w: a migration with NO TRANSACTION cannot run through a pooler: remove that line, "+
			"or start one process with the server's direct URL in CQRSFLOW_POSTGRES_URL", event.ErrConfig)
	}

	return c.Conn.ExecContext(ctx, statement, args)
}

// versionStore is the table in which goose records the applied migrations of a schema. It overrides TableExists,
// because goose itself cannot find a table whose name is quoted.
type versionStore struct{ database.Store }

// TableExists implements database.StoreExtender.
func (v versionStore) TableExists(ctx context.Context, db database.DBTxConn) (exists bool, err error) {
	err = db.QueryRowContext(ctx, "SELECT to_regclass($1) IS NOT NULL", v.Tablename()).Scan(&exists)
	return exists, err
}
