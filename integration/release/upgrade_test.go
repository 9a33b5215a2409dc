//go:build integration || full

package release_test

import (
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) { containers.Main(m) }

func TestTheDataOfTheReleaseOpens(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)
	built := buildPrograms(t)
	broker, postgres := harness.StartEmbedded(t)
	servers := harness.Servers{Brokers: broker, Postgres: postgres}

	t.Run("in place", func(t *testing.T) {
		d, release := installRelease(t, servers, built)
		former := d.readAll(t)
		release.Terminate(t)

		d.program = built.current
		d.must(t, "migrate")
		d.serve(t, built.current, "release") // with the release's local stores
		d.awaitSame(t, former)
		d.awaitEffects(t)
		d.refresh(t, http.StatusOK)
		d.scan(t, "first") // a repetition, which must have no effect
		d.continueWork(t)

		// A migration that was edited after the release would change only new databases.
		fresh := newSystem(t, servers, built.current)
		fresh.must(t, "migrate")
		fresh.serve(t, built.current, "current")
		assert.ElementsMatch(t, fresh.tables(t), d.tables(t), "a new database (A) and the upgraded one (B) differ")
	})

	t.Run("from a backup", func(t *testing.T) {
		testmode.RequirePrograms(t, "pg_dump", "psql")
		d, release := installRelease(t, servers, built)
		former := d.readAll(t)
		maps.DeleteFunc(former, func(r reading, _ string) bool { return !r.isInBackup })

		// These are the steps of the release's guides.
		backup := filepath.Join(d.dir, "backup")
		keyFile := filepath.Join(d.dir, "backup.keys")
		dump := filepath.Join(d.dir, "accounts.sql")
		schema := d.Prefix + "_accounts"
		d.must(t, "backup", backup, "--key-file", keyFile)
		run(t, ".", nil, "pg_dump", "--clean", "--if-exists", "--schema", schema, "--file", dump, d.Postgres)
		release.Terminate(t)
		d.loseEverything(t, servers)

		// And these are the steps of the current guides, and of the changelog.
		d.program = built.current
		d.must(t, "backup", backup, "--key-file", keyFile, "--verify")
		d.must(t, "restore", backup, "--key-file", keyFile)
		run(t, ".", nil, "psql", "--single-transaction", "--set", "ON_ERROR_STOP=1",
			"--command", "DROP SCHEMA IF EXISTS "+schema+" CASCADE", "--file", dump,
			"--command", "DELETE FROM "+schema+".sessions", d.Postgres)
		d.serve(t, built.current, "restored")
		d.must(t, "consumer", "resume", "--all", "--yes")

		// Events get new positions, and a backup has the states of jobs without their failed attempts.
		d.awaitSame(t, former, "position", "offset", "attempts", "error", "revision", "since", "oldest")
		d.awaitEffects(t)
		d.refresh(t, http.StatusUnauthorized)
		d.continueWork(t)

		// The backup has the permanent ID, but not the digest of a command with personal data.
		d.scan(t, "first")
		d.jobs().Await(t, 1, "--consumer", "scans", "--error", "command_id_reused")
	})
}

// During a rolling update, each process works on what the other one has written. Afterwards, the release takes over
// what the current code has written.
func TestSideBySideAndRollback(t *testing.T) {
	testmode.RequireFull(t)
	containers.Require(t)
	built := buildPrograms(t)
	d, release := installRelease(t, harness.Servers{
		Brokers:       strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres:      containers.Postgres(t).URL,
		Elasticsearch: containers.Elasticsearch(t).URL,
	}, built)

	rollOut := func(old server, program, data string, ignored ...string) server {
		name := filepath.Base(program)
		former := d.readAll(t)
		d.program = program
		d.must(t, "migrate")
		started := d.serve(t, program, data)
		d.awaitSame(t, former, ignored...)

		for _, process := range []server{old, started} {
			d.use(process)
			d.addWork(t, "towards-"+name+"-via-"+filepath.Base(process.program))
			d.refresh(t, http.StatusOK)
		}

		old.Terminate(t)
		d.addWork(t, "only-"+name)
		return started
	}

	current := rollOut(release, built.current, "current")
	d.erase(t, "dropped") // the release must also respect an erasure by the current code

	// The streams of an operation are not stored, and the release does not derive them.
	rollOut(current, built.release, "release", "streams")
	d.continueWork(t)
}

// installRelease starts the release on a new system, and lets it write the data.
func installRelease(t *testing.T, servers harness.Servers, built programs) (*data, server) {
	s := newSystem(t, servers, built.release)
	s.must(t, "topology", "apply")
	release := s.serve(t, built.release, "release")
	return writeData(t, s), release
}

// loseEverything deletes the system's topics and consumer groups, and gives it a new database.
func (s *system) loseEverything(t *testing.T, servers harness.Servers) {
	admin := kadm.NewClient(s.kafka)
	topics, err := admin.ListTopics(t.Context())
	require.NoError(t, err)

	groups, err := admin.ListGroups(t.Context())
	require.NoError(t, err)

	for _, group := range groups.Groups() {
		if strings.HasPrefix(group, s.Prefix+".") {
			_, err := admin.DeleteGroup(t.Context(), group)
			require.NoError(t, err, group)
		}
	}

	for _, topic := range topics.Names() {
		if strings.HasPrefix(topic, s.Prefix+".") {
			_, err := admin.DeleteTopic(t.Context(), topic)
			require.NoError(t, err, topic)
		}
	}

	s.Postgres = harness.Database(t, servers.Postgres, s.Prefix+"_new")
	s.Settings = append(s.Settings, "CQRSFLOW_POSTGRES_URL="+s.Postgres)
}

// tables describes the columns, constraints and indexes of the tables that are in use, without the system's prefix and
// without the version numbers of read models. It omits retired versions.
func (s *system) tables(t *testing.T) []string {
	found, err := s.query(t, `
		WITH used AS (
			SELECT c.oid, nspname || '.' || relname AS name FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
			WHERE relkind = 'r' AND starts_with(nspname, '`+s.Prefix+`') AND NOT EXISTS (
				SELECT FROM versions WHERE state <> 'active' AND nspname LIKE '%\_' || consumer || '_v' || version)
		), parts (name, definition) AS (
			SELECT name, concat_ws(' ', attname, format_type(atttypid, atttypmod), attnotnull, pg_get_expr(adbin, adrelid))
			FROM used JOIN pg_attribute ON attrelid = used.oid AND attnum > 0 AND NOT attisdropped
				LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
			UNION SELECT name, pg_get_constraintdef(c.oid) FROM used JOIN pg_constraint c ON conrelid = used.oid
			UNION SELECT name, pg_get_indexdef(indexrelid) FROM used JOIN pg_index ON indrelid = used.oid
		)
		SELECT regexp_replace(name || ': ' || definition, '`+s.Prefix+`|_v\d+', '', 'g') FROM parts`)
	require.NoError(t, err)
	require.NotEmpty(t, found)
	return found
}
