package pg

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
)

// minServerVersion is the oldest supported release, as in server_version_num.
const minServerVersion = 150000

// majorVersionUnit is the value of one major version in server_version_num.
const majorVersionUnit = 10000

// CheckWritable returns the problems that prevent a connection's user from creating and changing the system's schemas.
// Where a GRANT statement fixes a problem, the error contains it. neededSchemas are the schemas that the system will
// use. CheckWritable changes nothing. The errors for failed checks wrap event.ErrConfig.
func (n Names) CheckWritable(ctx context.Context, conn *pgx.Conn, neededSchemas ...string) (problems []error) {
	addProblem := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...))
	}
	var version int
	var readOnly, canCreate bool
	var database, user string
	var owners []string // the owners of the system's schemas whose privileges this user lacks
	err := conn.QueryRow(ctx,
		`SELECT current_setting('server_version_num')::int, current_setting('transaction_read_only')::bool,
			has_database_privilege(current_database(), 'CREATE'),
			quote_ident(current_database()), quote_ident(current_user),
			ARRAY(SELECT DISTINCT nspowner::regrole::text FROM pg_namespace
				WHERE starts_with(obj_description(oid, 'pg_namespace'), $1) AND NOT pg_has_role(nspowner, 'USAGE'))`,
		n.Mark()).Scan(&version, &readOnly, &canCreate, &database, &user, &owners)
	if err != nil {
		return []error{fmt.Errorf("query the user's privileges: %w", err)}
	}

	if version < minServerVersion {
		addProblem("this is PostgreSQL %d; at least %d is needed", version/majorVersionUnit,
			minServerVersion/majorVersionUnit)
	}

	if readOnly {
		addProblem("the database %s is read-only, as on a standby: connect to the primary", database)
	}

	if !canCreate {
		addProblem("this user may not create schemas, but each version of a read model needs one; "+
			"an administrator must run:\nGRANT CREATE ON DATABASE %s TO %s;", database, user)
	}

	for _, owner := range owners {
		addProblem("the schemas %s belong to the user %s; connect as that user, or have an administrator "+
			"run:\nGRANT %s TO %s;",
			n.Of("*"), owner, owner, user)
	}

	for _, schema := range neededSchemas {
		if _, _, err := n.Note(ctx, conn, schema); err != nil {
			problems = append(problems, err)
		}
	}

	return problems
}

// ConnectDirectly opens a connection that does not go through a pooler. It must lead to the same database as the
// "other" connection. If the URL leads to a pooler or to another database, the error wraps event.ErrConfig.
func (d Database) ConnectDirectly(ctx context.Context, other Querier) (*pgx.Conn, error) {
	conn, err := d.Connect(ctx)
	if err != nil {
		return nil, err
	}

	if err := d.checkDirect(ctx, conn, other); err != nil {
		return nil, errors.Join(err, conn.Close(ctx))
	}

	return conn, nil
}

// checkDirect verifies that conn leads to the same database as the "other" connection, without a pooler.
func (d Database) checkDirect(ctx context.Context, conn *pgx.Conn, other Querier) error {
	// The name of the database and the start time of the server together identify a database.
	const identify = `SELECT current_database() || ' since ' || extract(epoch FROM pg_postmaster_start_time())`
	var actual, wanted string
	actualErr := conn.QueryRow(ctx, identify).Scan(&actual)
	wantedErr := other.QueryRow(ctx, identify).Scan(&wanted)
	if err := errors.Join(actualErr, wantedErr); err != nil {
		return err
	}

	if actual != wanted {
		return fmt.Errorf("%w: %s leads to another database", event.ErrConfig, d.variable())
	}
	if !Pooled(conn) {
		return nil
	}

	// A proxy that gives each client its own session, such as Neon's, looks like a pooler at the login.
	arrives, err := receivesNotifications(ctx, conn, other)
	if err != nil {
		return err
	}
	if !arrives {
		return fmt.Errorf("%w: %s leads to a pooler, too", event.ErrConfig, d.variable())
	}

	conn.PgConn().CustomData()[pooledKey] = false
	return nil
}

// notificationTimeout limits the wait for a test notification.
const notificationTimeout = 2 * time.Second

// receivesNotifications reports whether an idle connection gets a notification that another one sends.
func receivesNotifications(ctx context.Context, conn *pgx.Conn, other Querier) (bool, error) {
	channel := "cqrsflow_test_" + strings.ToLower(rand.Text())
	if _, err := conn.Exec(ctx, "LISTEN "+channel); err != nil {
		return false, err
	}

	if err := other.QueryRow(ctx, "SELECT pg_notify($1, '')", channel).Scan(nil); err != nil {
		return false, err
	}

	waitCtx, cancel := context.WithTimeout(ctx, notificationTimeout)
	defer cancel()
	notification, err := conn.WaitForNotification(waitCtx)
	if err != nil && waitCtx.Err() == nil {
		return false, err
	}

	_, err = conn.Exec(ctx, "UNLISTEN "+channel)
	return notification != nil, err
}
