package accounts

import (
	"context"
	"errors"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// doctor checks the schema of the accounts. It returns the subject of the check, or "" if there is nothing to report.
//
// The "project", "api" and "identity" roles run migrations, and the general checks of `cqrsflow doctor` already verify
// that these roles can write to the database. The "gateway" role only reads two tables, so this function checks that it
// has access to them.
func doctor(ctx context.Context, proc *app.Process) (string, error) {
	const subject = "accounts in PostgreSQL"
	runsMigrations := proc.Has(config.RoleProject, config.RoleAPI, role)
	if !proc.Settings.Has("postgres.url") || (!runsMigrations && !proc.Public()) {
		return "", nil
	}

	conn, err := proc.Settings.Postgres.Database().Connect(ctx)
	if err != nil && runsMigrations {
		return "", nil // The general checks report this error.
	}
	if err != nil {
		return subject, err
	}
	defer func() { _ = conn.Close(ctx) }()
	names := pgschema.Names{Prefix: proc.Settings.General.Prefix}
	_, exists, err := names.Note(ctx, conn, names.Accounts())
	if err != nil {
		return subject, err
	}
	if runsMigrations {
		return "", nil
	}

	if !exists {
		return subject, errors.New("the accounts' tables do not exist yet: start the role identity first")
	}

	if _, err := conn.Exec(ctx, names.SQL("SELECT FROM {accounts}.users, {accounts}.sessions LIMIT 0")); err != nil {
		grantsFormat := names.SQL("GRANT USAGE ON SCHEMA {accounts} TO %[1]q;\n" +
			"GRANT SELECT ON {accounts}.users, {accounts}.sessions TO %[1]q;")
		grants := fmt.Sprintf(grantsFormat, conn.Config().User)
		return subject, fmt.Errorf("%w: %w; a database administrator must run:\n%s", event.ErrConfig, err, grants)
	}

	return subject, nil
}
