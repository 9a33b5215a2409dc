//go:build integration || full

package release_test

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

func TestMain(m *testing.M) { containers.Main(m) }

func TestUpgradeFromTheRelease(t *testing.T) {
	t.Parallel()
	testmode.RequireServers(t)
	built := buildPrograms(t, releaseSource(t))
	broker, postgres := harness.StartEmbedded(t)
	servers := harness.Servers{Brokers: broker, Postgres: postgres}

	checkDataOpens(t, servers, built)
	t.Run("an unsent notice", func(t *testing.T) { checkNoticeIsSent(t, servers, built) })
	t.Run("idempotency keys", func(t *testing.T) { checkSpellingsOfKeys(t, servers, built) })
}

func TestUpgradeFromTheFirstRelease(t *testing.T) {
	testmode.RequireFull(t)
	built := buildPrograms(t, sourceAt(t, firstReleaseCommit))
	built.isFirstRelease = true
	broker, postgres := harness.StartEmbedded(t)
	checkDataOpens(t, harness.Servers{Brokers: broker, Postgres: postgres}, built)
}

// checkDataOpens lets the current code continue with the data of a release.
func checkDataOpens(t *testing.T, servers harness.Servers, built programs) {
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
		assert.Empty(t, d.tablesWithoutReplicaIdentity(t), "logical replication forbids updates and deletions in these")
	})

	t.Run("from a backup", func(t *testing.T) {
		d, release := installRelease(t, servers, built)
		former := d.readAll(t)
		maps.DeleteFunc(former, func(r reading, _ string) bool { return !r.isInBackup })

		backup := []string{filepath.Join(d.dir, "backup"), "--key-file", filepath.Join(d.dir, "backup.keys")}
		d.must(t, slices.Concat([]string{"backup"}, backup)...)
		release.Terminate(t)
		formerDatabase := d.Postgres
		d.loseEverything(t, servers)

		d.program = built.current
		if built.isFirstRelease {
			backup = append(backup, "--without-accounts")
		}

		d.must(t, slices.Concat([]string{"backup", "--verify"}, backup)...)
		d.must(t, slices.Concat([]string{"restore"}, backup)...)
		if built.isFirstRelease {
			d.copyAccounts(t, formerDatabase)
		}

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

// checkNoticeIsSent lets the current code send a security notice that the release could not send.
func checkNoticeIsSent(t *testing.T, servers harness.Servers, built programs) {
	s := newSystem(t, servers, built.release)
	s.must(t, "topology", "apply")
	release := s.serve(t, built.release, "release")
	ada := s.newUser(t, "ada")
	require.NoError(t, os.RemoveAll(s.outbox))
	ada.Enrol(t)
	require.NoError(t, release.Kill9()) // A shutdown would wait for the mail.

	require.NoError(t, os.MkdirAll(s.outbox, 0o700))
	s.program = built.current
	s.must(t, "migrate")

	// After a failed attempt, the next one would be due in a minute.
	unsent, err := s.query(t, `UPDATE `+s.Prefix+`_accounts.notices SET due_at = '-infinity' RETURNING address`)
	require.NoError(t, err)
	require.Equal(t, []string{ada.Email}, unsent)

	s.serve(t, built.current, "current")
	poll.Within(t, harness.Timeout, "the notice is sent", func() bool {
		mails, err := filepath.Glob(filepath.Join(s.outbox, "*.eml"))
		require.NoError(t, err)
		return len(mails) == 1
	})
}

// During a rolling update, each process works on what the other one has written. Afterwards, the release takes over
// what the current code has written.
func TestSideBySideAndRollback(t *testing.T) {
	testmode.RequireFull(t)
	containers.Require(t)
	built := buildPrograms(t, releaseSource(t))
	d, release := installRelease(t, harness.Servers{
		Brokers:       strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres:      containers.Postgres(t).URL,
		Elasticsearch: containers.Elasticsearch(t).URL,
	}, built)

	rollOut := func(old server, program, data string) server {
		name := filepath.Base(program)
		former := d.readAll(t)
		d.program = program
		d.must(t, "migrate")
		started := d.serve(t, program, data)
		d.awaitSame(t, former)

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
	rollOut(current, built.release, "release")
	d.continueWork(t)
}

// installRelease starts the release on a new system, and lets it write the data.
func installRelease(t *testing.T, servers harness.Servers, built programs) (*data, server) {
	s := newSystem(t, servers, built.release)
	s.must(t, "topology", "apply")
	release := s.serve(t, built.release, "release")
	return writeData(t, s, built.isFirstRelease), release
}

// copyAccounts loads a dump of the accounts of version 0.1.0, which has no accounts file, as the changelog describes.
func (s *system) copyAccounts(t *testing.T, from string) {
	dump := filepath.Join(s.dir, "accounts.sql")
	schema := s.Prefix + "_accounts"
	run(t, ".", nil, "pg_dump", "--clean", "--if-exists", "--schema", schema, "--file", dump, from)
	run(t, ".", nil, "psql", "--single-transaction", "--set", "ON_ERROR_STOP=1",
		"--command", "DROP SCHEMA IF EXISTS "+schema+" CASCADE", "--file", dump,
		"--command", "DELETE FROM "+schema+".sessions", s.Postgres)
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

// tablesWithoutReplicaIdentity returns those of cqrsflow's own tables whose rows logical replication cannot identify.
// The table visits belongs to the application.
func (s *system) tablesWithoutReplicaIdentity(t *testing.T) []string {
	found, err := s.query(t, `
		SELECT nspname || '.' || relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind = 'r' AND starts_with(nspname, '`+s.Prefix+`') AND relname <> 'visits'
			AND relreplident <> 'f' AND pg_get_replica_identity_index(c.oid) IS NULL`)
	require.NoError(t, err)
	return found
}
