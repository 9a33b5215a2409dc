//go:build integration || full

package random_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// migration is an execution of `migrate`.
type migration struct {
	began time.Time
	// code is -1 if the command did not end in time.
	code   int
	output string
	// wasUnreadable and isUnreadable say whether the log had an event that the release does not know, before and after
	// the command.
	wasUnreadable, isUnreadable bool
}

// check requires that `migrate` fails exactly if its release cannot read the log.
func (m migration) check(f facts) error {
	isRefusal := m.code == 1 && m.isUnreadable && strings.Contains(m.output, "bank.v1.Rewarded")
	switch {
	case m.code == 0 && m.wasUnreadable:
		return lawDeployments.violated("`migrate` has succeeded, although its release cannot read the log")
	case m.code == 0, isRefusal, mayHaveLostRestoredKeys(f):
		return nil
	default:
		return lawDeployments.violated("`migrate` has ended with the code %d:\n%s", m.code, m.output)
	}
}

// schemaVersions has a schema version for each read model, by its name.
type schemaVersions map[string]int

func (r *run) readActiveVersions() schemaVersions { return r.readVersions("active") }

// readVersions reads the table that docs/format/sql.md describes. The result is nil if a fault prevents that.
func (r *run) readVersions(state string) schemaVersions {
	conn, err := r.target().SQL(r.ctx)
	if err != nil {
		return nil
	}
	defer conn.Close(r.ctx)

	versions := schemaVersions{}
	var name string
	var version int
	rows, _ := conn.Query(r.ctx, `SELECT consumer, schema_version FROM versions WHERE state = $1`, state)
	_, err = pgx.ForEachRow(rows, []any{&name, &version}, func() error {
		versions[name] = version
		return nil
	})
	if err != nil {
		return nil
	}

	return versions
}

// checkNoSwitch requires that the read models have kept their schema versions. fault says what a change would mean.
func checkNoSwitch(f facts, fault string, before, after schemaVersions) error {
	isExcused := mayNeedMigrate(f) || f.performedAny(pausedReadModel) // it switches whenever it is resumed
	if before == nil || after == nil || isExcused || maps.Equal(before, after) {
		return nil
	}

	return lawDeployments.violated("%s: the active schema versions were %v, and are %v", fault, before, after)
}

// watchSwitch requires that readers see the versions of a release until stop is called. Call it when the first process
// of that release is ready.
func (r *run) watchSwitch(to release) (stop func()) {
	want := r.readActiveVersions()
	if want != nil {
		want["statements"], want["turnover"] = to.schemaVersion, to.schemaVersion
	}

	return r.repeat(500*time.Millisecond, func() {
		got := r.readActiveVersions()
		r.abort(checkNoSwitch(r.journal.read(), "a switch is missing, or was taken back", want, got))
	})
}

// sighting is what a reader has seen of a row.
type sighting struct {
	version int
	name    string
	// isDeletable is true for a row that may disappear.
	isDeletable bool
}

// sightings has the rows in the response to a query, by their IDs.
type sightings map[string]sighting

// reader remembers the responses to one query.
type reader struct {
	// askedAt is when the last successful query was sent.
	askedAt time.Time
	last    sightings
	deleted map[string]bool
}

// see requires that a response is not older than the previous one, and has nothing that was erased or deleted.
func (rd *reader) see(query string, current sightings) error {
	for id, before := range rd.last {
		now, exists := current[id]
		switch {
		case !exists && before.isDeletable:
			rd.deleted[id] = true
		case !exists:
			return lawDeployments.violated("%s has lost %s", query, id)
		case now.version < before.version:
			return lawDeployments.violated("%s has %s at version %d, after %d", query, id, now.version, before.version)
		case now.name != "" && before.name == "":
			return lawDeployments.violated("%s has the erased name %s again, in %s", query, now.name, id)
		}
	}

	for id := range current {
		if rd.deleted[id] {
			return lawDeployments.violated("%s has the deleted %s again", query, id)
		}
	}

	rd.last = current
	return nil
}

// watchReads queries a tenant's lists and its statement until stop is called. It uses the processes in turn.
func (r *run) watchReads(tenant string) (stop func()) {
	readers := map[string]*reader{"/v1/statement": {}, "/v1/accounts": {}, "/v1/payouts?limit=200": {}}
	turn := 0
	return r.repeat(200*time.Millisecond, func() {
		turn++
		_, _ = r.readOwnStatement(r.processes[turn%processCount], tenant) // It may fail, but must not leak.
		for path, rd := range readers {
			asked := time.Now()
			current, ok := r.readRows(r.processes[turn%processCount], tenant, path)
			if !ok {
				continue
			}

			// A standby, or an empty database, does have older data.
			if rd.last == nil || anyEndsAfter(r.journal.read().replacements, rd.askedAt) {
				*rd = reader{deleted: map[string]bool{}}
			}

			rd.askedAt = asked
			r.abort(rd.see(path+" of "+tenant, current))
		}
	})
}

// readRows returns the rows of the statement or of a list, and false if it does not get all of them.
func (r *run) readRows(p *process, tenant, path string) (rows sightings, ok bool) {
	rows = sightings{}
	if path == "/v1/statement" {
		var entries []bank.Entry
		err := r.query(p, tenant, path, &entries)
		counts := map[string]int{}
		for _, e := range entries {
			counts[e.Account]++
			rows[fmt.Sprintf("entry %d of %s (%s)", counts[e.Account], e.Account, e.Ref)] = sighting{name: e.Name}
		}

		return rows, err == nil
	}

	var page struct {
		Cursor string
		Items  []struct {
			ID      string
			Version int
			Payer   struct{ Name string }
		}
	}
	err := r.query(p, tenant, path, &page)
	for _, item := range page.Items {
		isDeletable := strings.HasPrefix(path, "/v1/payouts") && bank.IsDeletedWhenClosed(item.ID)
		rows[item.ID] = sighting{version: item.Version, name: item.Payer.Name, isDeletable: isDeletable}
	}

	return rows, err == nil && page.Cursor == ""
}

func TestTheLawOfDeploymentsCanFail(t *testing.T) {
	named := sightings{"p": {version: 1, name: "ada"}}
	erased := sightings{"p": {version: 2}}
	deletable := sightings{"p": {version: 1, isDeletable: true}}
	for name, test := range map[string]struct {
		responses []sightings
		want      string
	}{
		"an erasure":       {[]sightings{{}, named, erased}, ""},
		"a deletion":       {[]sightings{deletable, {}, {}}, ""},
		"a lost row":       {[]sightings{named, {}}, "has lost p"},
		"an older row":     {[]sightings{erased, named}, "at version 1, after 2"},
		"a name returns":   {[]sightings{{"p": {version: 1}}, named}, "erased name ada"},
		"a stream returns": {[]sightings{deletable, {}, {}, deletable}, "deleted p"},
	} {
		t.Run(name, func(t *testing.T) {
			rd := reader{deleted: map[string]bool{}}
			var violation error
			for _, response := range test.responses {
				violation = rd.see("the list", response)
			}

			assertVerdict(t, test.want, violation)
		})
	}

	t.Run("a switch", func(t *testing.T) {
		assertVerdict(t, "", checkNoSwitch(facts{}, "switched", schemaVersions{"a": 1}, schemaVersions{"a": 1}))
		assertVerdict(t, "switched", checkNoSwitch(facts{}, "switched", schemaVersions{"a": 1}, schemaVersions{"a": 2}))
	})

	t.Run("migrate", func(t *testing.T) {
		const reason = "unknown type bank.v1.Rewarded"
		assertVerdict(t, "", migration{code: 1, output: reason, isUnreadable: true}.check(facts{}))
		assertVerdict(t, "code 1", migration{code: 1, output: reason}.check(facts{}))
		assertVerdict(t, "code -1", migration{code: -1, output: reason, isUnreadable: true}.check(facts{}))
		assertVerdict(t, "cannot read", migration{wasUnreadable: true, isUnreadable: true}.check(facts{}))
	})
}
