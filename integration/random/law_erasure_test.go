//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// The places in PostgreSQL that a receipt can list as remaining copies.
const (
	inboundRecords   = "inbound-records"
	inactiveVersions = "projection-version"
)

// checkNames requires that no table has an erased name, and that logs and most topics have no names at all.
func (r *run) checkNames(f facts) error {
	tables, err := r.readTables(inactiveVersions)
	if err != nil {
		return err
	}

	texts, err := r.readTopicsWithoutNames()
	if err != nil {
		return err
	}

	for name, log := range r.logs() {
		texts["the log of "+name] = log
	}

	var errs []error
	for _, p := range f.people {
		if place, found := findName(texts, p.name()); found {
			return lawErasure.violated("the name %s is clear text in %s", p.name(), place)
		}

		if table, found := findName(tables, p.name()); found && f.isErased(p) {
			errs = append(errs, lawErasure.unmet("the erased name %s is in %s", p.name(), table))
		}
	}

	return errors.Join(errs...)
}

// findName searches texts, which are given by the names of their places.
func findName(texts map[string]string, name string) (place string, found bool) {
	for place, text := range texts {
		if strings.Contains(text, name) {
			return place, true
		}
	}

	return "", false
}

// versionSchema matches the schema of a version of a read model.
var versionSchema = regexp.MustCompile(`_v\d+$`)

// readTables returns the content of all tables by their names, except for the tables of the given places.
func (r *run) readTables(except ...string) (map[string]string, error) {
	target := r.target()
	conn, err := target.SQL(r.ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(r.ctx)

	// The active versions must be those of the tables' snapshot.
	if _, err := conn.Exec(r.ctx, `BEGIN ISOLATION LEVEL REPEATABLE READ`); err != nil {
		return nil, err
	}

	rows, _ := conn.Query(r.ctx,
		`SELECT format('%s_%s_v%s', $1::text, consumer, version) FROM versions WHERE state = 'active'`, target.Prefix)
	active, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return nil, err
	}

	tables, err := validate.DumpTables(r.ctx, conn)
	contents := map[string]string{}
	for _, table := range tables {
		place := ""
		switch {
		case strings.Contains(table.Name, "job_queue"):
			place = inboundRecords
		case versionSchema.MatchString(table.Schema) && !slices.Contains(active, table.Schema):
			place = inactiveVersions
		}

		if !slices.Contains(except, place) {
			contents[table.Name] = table.Content
		}
	}

	return contents, err
}

// topicsWithNames matches the topics that every receipt lists as remaining copies.
var topicsWithNames = regexp.MustCompile(`\.(commands|outcomes|snapshots)$`)

// readTopicsWithoutNames returns the content of the system's other topics, by their names.
func (r *run) readTopicsWithoutNames() (map[string]string, error) {
	target := r.target()
	topics, err := kadm.NewClient(r.kafka).ListTopics(r.ctx)
	if err != nil {
		return nil, err
	}

	contents := map[string]string{}
	for _, topic := range topics.Names() {
		if !strings.HasPrefix(topic, target.Prefix+".") || topicsWithNames.MatchString(topic) {
			continue
		}

		records, err := validate.ReadTopic(r.ctx, target, topic)
		if err != nil {
			return nil, err
		}

		var content strings.Builder
		for _, record := range records {
			fmt.Fprintln(&content, record.Key, record.Headers, string(record.Value))
		}

		contents[topic] = content.String()
	}

	return contents, nil
}
