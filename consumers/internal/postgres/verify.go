package postgres

import (
	"context"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/internal/base/textdiff"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// Comparison is the result of Verify.
type Comparison struct {
	Projection string `json:"projection"`
	// Rows is the number of rows after a replay of the log. Seen is the number of rows in the active version, which
	// readers see.
	Rows int64 `json:"rows"`
	Seen int64 `json:"seen"`
	// Drift is the number of rows that differ. Differences contains the first MaxListed of them.
	Drift       int64        `json:"drift"`
	Differences []Difference `json:"differences"`
	// Rejected is the part of Drift that a rebuild does not repair: the documents of a search index that cannot be
	// built, or that Elasticsearch has rejected.
	Rejected int64 `json:"rejected,omitempty"`
	// Skipped is the reason why a search index is never compared, or "". A comparison that fails returns an error.
	Skipped string `json:"skipped,omitempty"`
}

// MaxListed is how many differences a Comparison lists.
const MaxListed = 20

// Difference is a row that differs between the active version and a replay of the log.
type Difference struct {
	Table string `json:"table"`
	// Key is the row's primary key. A key with several columns is a JSON array. Without a primary key, Key is the whole
	// row.
	Key string `json:"key"`
	// Detail describes the difference.
	Detail string `json:"detail"`
}

// String returns the difference as one line of text.
func (d Difference) String() string { return fmt.Sprintf("%s %s: %s", d.Table, d.Key, d.Detail) }

// Verify compares the active version of a read model with the log. It fills a temporary version up to the same point of
// the log, compares all tables, and removes the temporary version. Writers and readers continue meanwhile. base is
// passed to readmodel.Projection.Config. progress, if not nil, is called with the number of offsets that have been
// read, and their total.
//
// Verify works for models whose rows depend only on the events. It skips the tables that outlive the log's retention
// (readmodel.Retained), and the columns of readmodel.Volatile. If a verification of the same read model begins while
// another is in progress, the earlier one fails.
func (s *Store) Verify(
	ctx context.Context,
	projection readmodel.Projection,
	base runner.Config,
	progress func(done, total int64),
) (Comparison, error) {
	result := Comparison{Projection: projection.Model.Name(), Differences: []Difference{}}
	manager, err := s.Versions(projection.Model)
	if err != nil {
		return result, err
	}

	earlier, err := s.OpenSnapshot(ctx, projection.Model)
	if err != nil {
		return result, err
	}

	earlier.Close(ctx)
	replayed, err := manager.beginReplay(ctx, projection, base)
	if err != nil {
		return result, err
	}
	defer replayed.close(ctx)

	if err := replayed.fillTo(ctx, earlier.Ends, progress); err != nil {
		return result, err
	}

	snapshot, err := s.OpenSnapshot(ctx, projection.Model)
	if err != nil {
		return result, err
	}
	defer snapshot.Close(ctx)

	if err := replayed.fillTo(ctx, snapshot.Ends, nil); err != nil {
		return result, err
	}

	err = replayed.pairs(ctx, snapshot, func(tables tablePair) error {
		return tables.merge(ctx, func(rows rowPair) { result.add(tables.newTable.name, rows) })
	})
	return result, err
}

// add counts a row of the active version (before) and the row with the same key from the replay (after).
func (c *Comparison) add(table string, pair rowPair) {
	switch {
	case pair.after == "":
		c.Seen++
		c.addDifference(table, pair.key, "the log has no such row")
	case pair.before == "":
		c.Rows++
		c.addDifference(table, pair.key, "it is missing")
	default:
		c.Rows++
		c.Seen++
		if pair.before != pair.after {
			c.addDifference(table, pair.key, describeColumns(pair.before, pair.after))
		}
	}
}

// addDifference counts a difference, and lists it unless the list is full.
func (c *Comparison) addDifference(table, key, detail string) {
	c.Drift++
	if len(c.Differences) < MaxListed {
		c.Differences = append(c.Differences, Difference{Table: table, Key: key, Detail: detail})
	}
}

// describeColumns describes the columns in which two rows differ.
func describeColumns(seen, expected string) string {
	var out []string
	for _, value := range differingValues(seen, expected) {
		got, want := textdiff.Escape(value.Old, value.New)
		out = append(out, fmt.Sprintf("%s is %s, not %s", value.Column, got, want))
	}

	return strings.Join(out, "; ")
}
