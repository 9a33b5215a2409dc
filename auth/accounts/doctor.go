package accounts

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// doctor implements program.CommandLineHooks.Doctor. The checks run concurrently, so that a server that does not
// respond cannot use up the time of the other check.
func doctor(ctx context.Context, _ *program.Program, settings *config.Settings) (program.Diagnosis, error) {
	var tables program.Diagnosis
	var tablesErr error
	var running sync.WaitGroup
	running.Go(func() { tables, tablesErr = checkTables(ctx, settings) })
	mails, mailsErr := checkMails(ctx, settings)
	running.Wait()

	subjects := slices.DeleteFunc([]string{tables.Subject, mails.Subject}, func(s string) bool { return s == "" })
	diagnosis := program.Diagnosis{
		Subject: strings.Join(subjects, " and "),
		Notes:   slices.Concat(tables.Notes, mails.Notes),
	}
	return diagnosis, errors.Join(tablesErr, mailsErr)
}

// checkTables checks the schema of the accounts.
//
// The "project", "api" and "identity" roles run migrations, and the general checks of `cqrsflow doctor` already verify
// that these roles can write to the database. The "gateway" role only reads two tables, so this function checks that it
// has access to them.
func checkTables(ctx context.Context, settings *config.Settings) (program.Diagnosis, error) {
	diagnosis := program.Diagnosis{Subject: "accounts in PostgreSQL"}
	runsMigrations := process.HasRole(settings, config.RoleProject, config.RoleAPI, role)
	if !settings.Has("postgres.url") || (!runsMigrations && !process.IsPublic(settings)) {
		return program.Diagnosis{}, nil
	}

	conn, err := settings.Postgres.Database().Connect(ctx)
	if err != nil && runsMigrations {
		return program.Diagnosis{}, nil // The general checks report this error.
	}
	if err != nil {
		return diagnosis, err
	}
	defer func() { _ = conn.Close(ctx) }()
	names := pg.Names{Prefix: settings.General.Prefix}
	_, exists, err := names.Note(ctx, conn, names.Accounts())
	if err != nil {
		return diagnosis, err
	}
	if runsMigrations {
		return program.Diagnosis{}, nil
	}

	if !exists {
		return diagnosis, errors.New("the accounts' tables do not exist yet: start the role identity first")
	}

	if _, err := conn.Exec(ctx, names.SQL("SELECT FROM {accounts}.users, {accounts}.sessions LIMIT 0")); err != nil {
		grantsFormat := names.SQL("GRANT USAGE ON SCHEMA {accounts} TO %[1]q;\n" +
			"GRANT SELECT ON {accounts}.users, {accounts}.sessions TO %[1]q;")
		grants := fmt.Sprintf(grantsFormat, conn.Config().User)
		return diagnosis, fmt.Errorf("%w: %w; a database administrator must run:\n%s", event.ErrConfig, err, grants)
	}

	return diagnosis, nil
}
