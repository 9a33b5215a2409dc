package sqlviews

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// Model is a read model that a custom query declares.
type Model struct {
	Name      string
	Relations Relations
	// Scope contains the rows that the caller may see.
	Scope policy.Scope
}

// CanFilter reports whether the caller gets a filtered copy of a view.
func (m Model) CanFilter(view string) bool {
	return m.Scope.IsPartial() && m.Relations.conditionsFor(m.Scope)[view] != ""
}

// Caller says what the transaction of a custom query may read.
type Caller struct {
	// Tenant is empty if the caller has none.
	Tenant string
	// Models are the declared read models. The views of all others fail.
	Models []Model
	// Checked is shared by all callers. With the zero value, each statement is checked every time.
	Checked Checked
}

// Model returns a declared read model, or false if the query does not declare it.
func (c Caller) Model(name string) (Model, bool) {
	i := slices.IndexFunc(c.Models, func(model Model) bool { return model.Name == name })
	if i < 0 {
		return Model{}, false
	}

	return c.Models[i], true
}

// isRestricted reports whether the declared read models have rows that the caller may not see.
func (c Caller) isRestricted() bool { return slices.ContainsFunc(c.Models, c.isRestrictedIn) }

func (c Caller) isRestrictedIn(model Model) bool { return c.Tenant != "" || !model.Scope.IsAll() }

// Read calls read in a read-only transaction, in which the views contain only the caller's rows. It calls read again
// if a switch of versions may have dropped a filter in the meantime. If the views have no guards yet, the error wraps
// event.ErrUnavailable.
func (c Caller) Read(ctx context.Context, db pg.DB, read func(pgx.Tx) error) error {
	begin, filters, err := c.begin(db.Names)
	if err != nil {
		return err
	}

	for attempt := 1; ; attempt++ {
		hasBegun := false
		err := pgx.BeginTxFunc(ctx, db, pgx.TxOptions{BeginQuery: begin}, func(tx pgx.Tx) error {
			hasBegun = true
			if c.isRestricted() {
				return c.readRestricted(tx, db.Names, filters, read)
			}

			return read(tx)
		})

		code := pg.SQLState(err)
		isUnprepared := !hasBegun && (code == codeUndefinedObject || code == codeInvalidSchemaName)
		switch {
		case isUnprepared && attempt == maxAttempts:
			return fmt.Errorf("%w: %w", event.ErrUnavailable, err)
		case attempt == maxAttempts, !isUnprepared && !c.mayLackFilter(err):
			return err
		}

		if err := c.prepare(ctx, db); err != nil {
			return err
		}
	}
}

// maxAttempts is enough for a transaction that finds no filter, and for one that then loses it.
const maxAttempts = 3

// mayLackFilter reports whether a statement has reached a plain view, although that view can be filtered.
func (c Caller) mayLackFilter(err error) bool {
	refusal, isRefused := RefusalIn(err)
	model, _ := c.Model(refusal.Model)
	return isRefused && model.CanFilter(refusal.View)
}

// begin returns the statements that begin the transaction, and the filters that it uses. All settings end with the
// transaction, so it also works behind a pooler.
func (c Caller) begin(names pg.Names) (statements string, filters []filter, err error) {
	var schemas, readable []string
	var user, checks string // A check fails if its seal or its filter does not exist.
	for _, model := range c.Models {
		if model.Scope.IsAll() {
			readable = append(readable, model.Name)
		}
		if model.Scope.IsPartial() {
			added := filterFor(names, model)
			filters = append(filters, added)
			schemas = append(schemas, added.schema)
			user = model.Scope.User
			checks += `, '"` + added.schema + `"'::regnamespace`
		}
		if c.isRestrictedIn(model) {
			checks += ", '" + sealOf(names, model.Name) + "'::regtype"
		}
	}

	// Names, valid tenants and valid IDs need no escaping.
	statements = `BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY;
		SELECT set_config('search_path', concat_ws(', ', '` + quoteAll(append(schemas, names.Views())) + `',
			nullif(current_setting('search_path'), '')), true),
		set_config('cqrsflow.readable', '{` + quoteAll(readable) + `}', true)`
	if c.Tenant != "" {
		err = event.CheckTenant(c.Tenant)
		statements += `, set_config('cqrsflow.tenant', '` + c.Tenant + `', true)`
	}
	if len(filters) > 0 {
		err = errors.Join(err, event.CheckStreamID(user))
		statements += `, set_config('cqrsflow.user', '` + user + `', true)`
	}

	return statements + checks, filters, err
}

// quoteAll returns names as the elements of a search path or of an array literal.
func quoteAll(names []string) string {
	if len(names) == 0 {
		return ""
	}

	return `"` + strings.Join(names, `","`) + `"`
}

// prepare creates the seals and the filters that the caller needs.
func (c Caller) prepare(ctx context.Context, db pg.DB) error {
	for _, model := range c.Models {
		err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
			if err := lock(ctx, tx, db.Names, model.Name); err != nil {
				return err
			}

			// While a change of a view waits for a long query, it holds up all other readers.
			if _, err := tx.Exec(ctx, `SET LOCAL lock_timeout = '100ms'`); err != nil {
				return err
			}

			if err := seal(ctx, tx, db.Names, model.Name); err != nil || !model.Scope.IsPartial() {
				return err
			}

			return filterFor(db.Names, model).create(ctx, tx, db.Names)
		})
		if err != nil {
			return fmt.Errorf("filter the views of %s: %w", model.Name, err)
		}
	}

	return nil
}
