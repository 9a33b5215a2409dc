package pg

import (
	"context"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"
)

// samplePages is the size of a Sample. With PostgreSQL's default page size, that is 8 MB.
const samplePages = 1000

// Sample is a random selection of a table's pages, so the time to read it hardly depends on the size of the table.
// Unlike the planner's statistics, it is never stale, and gives correct results for columns that are correlated.
type Sample struct {
	table string
	// fraction is the share of the pages in the sample, in (0, 1].
	fraction float64
}

// SampleOf returns a sample of a table. It contains all rows of a small table.
func SampleOf(ctx context.Context, tx pgx.Tx, table pgx.Identifier) (Sample, error) {
	const sql = `SELECT pg_relation_size($1::text::regclass) / current_setting('block_size')::bigint`
	var pages int64
	if err := tx.QueryRow(ctx, sql, table.Sanitize()).Scan(&pages); err != nil {
		return Sample{}, err
	}

	return Sample{table: table.Sanitize(), fraction: samplePages / float64(max(pages, samplePages))}, nil
}

// SQL returns the sample as an item of a FROM clause. The seed is fixed, so that the estimates for an unchanged table
// do not vary. percent is the placeholder of the argument that has the value of Percent, such as "$1".
func (s Sample) SQL(percent string) string {
	return fmt.Sprintf("%s TABLESAMPLE SYSTEM (%s) REPEATABLE (0)", s.table, percent)
}

// Percent returns the share of the table's pages in the sample, in percent.
func (s Sample) Percent() float32 { return float32(100 * s.fraction) }

// IsComplete reports whether the sample is the whole table.
func (s Sample) IsComplete() bool { return s.fraction == 1 }

// Extrapolate converts a number of rows in the sample to the expected number in the table.
func (s Sample) Extrapolate(rows int64) int64 { return int64(math.Round(float64(rows) / s.fraction)) }
