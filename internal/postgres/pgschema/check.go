package pgschema

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
)

// minServerVersion is the oldest supported release, as in server_version_num.
const minServerVersion = 150000

// CheckWritable returns what keeps a connection's user from creating and changing the system's schemas, with the
// statement that an administrator has to run. wanted are schemas that the system will need. It changes nothing. Errors
// of a failed check wrap event.ErrConfig.
func (n Names) CheckWritable(ctx context.Context, conn *pgx.Conn, wanted ...string) (problems []error) {
	wrong := func(format string, args ...any) {
		problems = append(problems, fmt.Errorf("%w: "+format, append([]any{event.ErrConfig}, args...)...))
	}
	var version int
	var readOnly, creates bool
	var database, user string
	var owners []string
	err := conn.QueryRow(ctx,
		`SELECT current_setting('server_version_num')::int, current_setting('transaction_read_only')::bool,
			has_database_privilege(current_database(), 'CREATE'), quote_ident(current_database()), quote_ident(current_user),
			ARRAY(SELECT DISTINCT nspowner::regrole::text FROM pg_namespace WHERE starts_with(obj_description(oid, 'pg_namespace'), $1) AND NOT pg_has_role(nspowner, 'USAGE'))`,
		n.Mark()).Scan(&version, &readOnly, &creates, &database, &user, &owners)
	if err != nil {
		return []error{fmt.Errorf("ask for the user's privileges: %w", err)}
	}
	if version < minServerVersion {
		wrong("this is PostgreSQL %d; at least %d is needed", version/10000, minServerVersion/10000)
	}
	if readOnly {
		wrong("the database %s is read-only, as on a standby: connect to the primary", database)
	}

	if !creates {
		wrong("this user may not create schemas, of which each version of a read model has one; ask for:\nGRANT "+
			"CREATE ON DATABASE %s TO %s;", database, user)
	}

	for _, owner := range owners {
		wrong("the schemas %s belong to the user %s; use that one, or ask for:\nGRANT %s TO %s;",
			n.Of("*"), owner, owner, user)
	}

	for _, schema := range wanted {
		if _, _, err := n.Note(ctx, conn, schema); err != nil {
			problems = append(problems, err)
		}
	}

	return problems
}

// ConnectDirectly opens a connection that leads to the same database as another one, but not through a pooler. If it
// would not, the error wraps event.ErrConfig.
func (d Database) ConnectDirectly(ctx context.Context, other Querier) (*pgx.Conn, error) {
	conn, err := d.Connect(ctx)
	if err != nil {
		return nil, err
	}

	const which = `SELECT current_database() || ' since ' || extract(epoch FROM pg_postmaster_start_time())`
	var own, wanted string
	err = errors.Join(conn.QueryRow(ctx, which).Scan(&own), other.QueryRow(ctx, which).Scan(&wanted))
	switch {
	case err != nil:
	case Pooled(conn):
		err = fmt.Errorf("%w: %s leads to a pooler, too", event.ErrConfig, d.variable())
	case own != wanted:
		err = fmt.Errorf("%w: %s leads to another database", event.ErrConfig, d.variable())
	default:
		return conn, nil
	}

	return nil, errors.Join(err, conn.Close(ctx))
}
