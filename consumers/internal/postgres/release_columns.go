package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// defaultsSQL selects the fields of columnDefault for the table $1. The stored tree of a default has the OIDs of its
// functions. The default of the column "tenant" reads a setting that follows from the event.
const defaultsSQL = `SELECT a.attname,
		format('(%s)::%s', coalesce(pg_get_expr(d.adbin, d.adrelid), 'NULL'), format_type(a.atttypid, a.atttypmod)),
		a.attgenerated <> '',
		a.attname <> 'tenant' AND (a.attidentity <> '' OR coalesce(d.adbin::text ~ 'SQLVALUEFUNCTION', false)
			OR EXISTS (SELECT FROM regexp_matches(d.adbin::text, 'funcid (\d+)', 'g') AS called
				JOIN pg_proc p ON p.oid = called[1]::oid WHERE p.provolatile <> 'i'))
	FROM pg_attribute a LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
	WHERE a.attrelid = $1::text::regclass AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`

// columnDefault describes how PostgreSQL fills a column.
type columnDefault struct {
	Name, Expression string
	// IsGenerated is true if the column is computed from the others.
	IsGenerated bool
	// IsVolatile is true if the default comes from a clock, a sequence or chance.
	IsVolatile bool
}

// prepareForRelease leaves out the volatile and the unrepeatable columns, and returns their names. It gives the stored
// table the columns that new migrations add, with the values that existing rows would get.
func (p tablePair) prepareForRelease(ctx context.Context, unrepeatable []string) (volatile []string, err error) {
	rows, _ := p.newTx.Query(ctx, defaultsSQL, p.newTable.from)
	defaults, err := pgx.CollectRows(rows, pgx.RowToStructByPos[columnDefault])
	if err != nil {
		return nil, err
	}

	var omitted []string
	for _, found := range defaults {
		replayed, isCompared := p.newTable.column(found.Name)
		qualified := p.newTable.name + "." + found.Name
		switch {
		case !isCompared:
		case found.IsGenerated:
			omitted = append(omitted, found.Name)
		case found.IsVolatile, slices.Contains(unrepeatable, qualified):
			omitted = append(omitted, found.Name)
			volatile = append(volatile, qualified)
		case p.oldTable != nil:
			if _, exists := p.oldTable.column(found.Name); !exists {
				replayed.expression = found.Expression
				p.oldTable.columns = append(p.oldTable.columns, replayed)
			}
		}
	}

	p.newTable.omit(omitted)
	if p.oldTable != nil {
		p.oldTable.omit(omitted)
	}

	return volatile, nil
}

// tableDigest describes the content of a table, whatever the order of its rows.
type tableDigest struct {
	rows int64
	// columns contains a checksum for each "table.column".
	columns map[string]string
}

func (t *table) digest(ctx context.Context, tx pgx.Tx) (tableDigest, error) {
	sums := make([]string, len(t.columns))
	for i, c := range t.columns {
		sums[i] = fmt.Sprintf("coalesce(sum(hashtextextended(%s::text, 0)), 0)::text", c.expression)
	}

	result := tableDigest{columns: map[string]string{}}
	var values []string
	sql := fmt.Sprintf("SELECT count(*), ARRAY[%s]::text[] FROM %s source", strings.Join(sums, ", "), t.from)
	if err := tx.QueryRow(ctx, sql).Scan(&result.rows, &values); err != nil {
		return result, err
	}

	for i, c := range t.columns {
		result.columns[t.name+"."+c.name] = values[i]
	}

	return result, nil
}

// differingColumns returns the sorted names of the columns that have other values in another digest.
func (d tableDigest) differingColumns(other tableDigest) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.columns)), func(name string) bool {
		return d.columns[name] == other.columns[name]
	})
}

// digests returns the digests of the replay's tables, by name.
func (r *replay) digests(ctx context.Context) (map[string]tableDigest, error) {
	all := map[string]tableDigest{}
	return all, r.read(ctx, func(tx pgx.Tx, tables []*table) (err error) {
		for _, t := range tables {
			if all[t.name], err = t.digest(ctx, tx); err != nil {
				return err
			}
		}

		return nil
	})
}
