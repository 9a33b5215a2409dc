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
// The core checks whether the roles that migrate can write to the database. The "gateway" role only reads two tables.
func doctor(ctx context.Context, p *app.Process) (string, error) {
	const subject = "accounts in PostgreSQL"
	migrates := p.Has(config.RoleProject, config.RoleAPI, role)
	if !p.Settings.Has("postgres.url") || (!migrates && !p.Public()) {
		return "", nil
	}

	conn, err := p.Settings.Postgres.Database().Connect(ctx)
	if err != nil && migrates {
		return "", nil // The core reports this error.
	}
	if err != nil {
		return subject, err
	}
	defer func() { _ = conn.Close(ctx) }()
	names := pgschema.Names{Prefix: p.Settings.General.Prefix}
	_, exists, err := names.Note(ctx, conn, names.Accounts())
	if err != nil {
		return subject, err
	}
	if migrates {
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
