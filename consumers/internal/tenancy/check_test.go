package tenancy_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/internal/custom"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/tenancy"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
)

func TestMain(m *testing.M) { pgtest.Main(m) }

const noteTable = `CREATE TABLE note (tenant text NOT NULL, id text NOT NULL, PRIMARY KEY (tenant, id));`

func migrationFile(statements string) *fstest.MapFile {
	text := "-- +goose Up\n-- +goose StatementBegin\n" + statements + "\n-- +goose StatementEnd\n"
	return &fstest.MapFile{Data: []byte(text)}
}

func migrate(t *testing.T, url string, schemaVersion int, files fstest.MapFS) error {
	spec := projection.Spec{Name: "note", SchemaVersion: schemaVersion, Migrations: files}
	return postgres.Migrate(t.Context(), postgres.Config{URL: url}, tenancy.Model(custom.FromSpec(spec)))
}

func TestObjectsThatCanCrossTenantsAreRejected(t *testing.T) {
	t.Parallel()
	const trigger = ` RETURNS trigger LANGUAGE plpgsql AS `
	objects := []struct{ problem, sql string }{
		{
			`function atomic\(text\) is bound`,
			`CREATE FUNCTION atomic(which text) RETURNS void BEGIN ATOMIC DELETE FROM note WHERE id = which; END`,
		},
		{`function proc\(\) is bound`, `CREATE PROCEDURE proc() BEGIN ATOMIC DELETE FROM note; END`},
		{
			`function counted\(\) is bound`,
			`CREATE FUNCTION counted() RETURNS bigint RETURN (SELECT count(*) FROM note)`,
		},
		{
			`function public.outside\(\) is bound`,
			`CREATE FUNCTION public.outside() RETURNS bigint RETURN (SELECT count(*) FROM note)`,
		},
		{
			`function cached\(\) depends on the tenant`,
			`CREATE FUNCTION cached() RETURNS bigint IMMUTABLE LANGUAGE sql AS 'SELECT count(*) FROM note'`,
		},
		{
			`function definer\(\) must not be SECURITY`,
			`CREATE FUNCTION definer() RETURNS int SECURITY DEFINER RETURN 1`,
		},
		{
			`function pathed\(\) must have no SET`,
			`CREATE FUNCTION pathed() RETURNS int SET search_path = public RETURN 1`,
		},
		{
			`function pinned\(\) must have no SET`,
			`CREATE FUNCTION pinned() RETURNS int SET cqrsflow.tenant = 'a' RETURN 1`,
		},
		{
			`function switched\(\) must not change`,
			`CREATE FUNCTION switched() RETURNS text RETURN set_config('cqrsflow.tenant', 'a', true)`,
		},
		{`function named\(\) names an object`, `CREATE FUNCTION named()` + trigger + `'BEGIN TRUNCATE all_note; END'`},
		{
			`function dynamic\(\) must not change`,
			`CREATE FUNCTION dynamic()` + trigger + `$$BEGIN EXECUTE 'DELETE FROM ' || TG_TABLE_NAME; END$$`,
		},
		{`function typed\(all_note\) must not run dynamic SQL`, `CREATE FUNCTION typed(n note) RETURNS void
			LANGUAGE plpgsql AS $$BEGIN EXECUTE format('DELETE FROM %s', pg_typeof(n)); END$$`},
		{`function staged\(\) must not create`, `CREATE FUNCTION staged()` + trigger +
			`'BEGIN CREATE TEMP TABLE IF NOT EXISTS seen AS TABLE note; RETURN NEW; END'`},
		{
			`function copied\(\) must not create`,
			`CREATE FUNCTION copied() RETURNS void LANGUAGE sql AS 'SELECT * INTO TEMP seen FROM note'`,
		},
		{`view frequent reads statistics`, `CREATE VIEW frequent AS SELECT most_common_vals::text FROM pg_stats`},
		{
			`function native\(integer\) must be written`,
			`CREATE FUNCTION native(int) RETURNS int LANGUAGE internal AS 'int4abs'`,
		},
		{
			`trigger late on table all_note can be deferred`,
			`CREATE FUNCTION noop()` + trigger + `'BEGIN RETURN NEW; END';
			CREATE CONSTRAINT TRIGGER late AFTER INSERT ON note INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION noop()`,
		},
		{`rule wipe on table all_note`, `CREATE TABLE tag (tenant text NOT NULL, note text);
			CREATE RULE wipe AS ON DELETE TO note DO ALSO DELETE FROM tag WHERE note = OLD.id`},
		{`policy mine on table all_note`, `CREATE POLICY mine ON note USING (true)`},
		{
			`view report uses view all_report`,
			`CREATE VIEW all_report AS SELECT * FROM note; CREATE VIEW report AS SELECT * FROM all_report`,
		},
		{
			`view total uses function all_total`,
			`CREATE FUNCTION all_total() RETURNS bigint RETURN (SELECT count(*) FROM note);
			CREATE VIEW total AS SELECT all_total()`,
		},
		{`operator @@@\(NONE,text\) uses function all_wipe`, `CREATE FUNCTION all_wipe(text) RETURNS void
			BEGIN ATOMIC DELETE FROM note; END; CREATE OPERATOR @@@ (RIGHTARG = text, FUNCTION = all_wipe)`},
		{`view switching must not change`, `CREATE VIEW switching AS SELECT set_config('cqrsflow.tenant', 'a', true)`},
		{
			`view dumping must not change`,
			`CREATE VIEW dumping AS SELECT query_to_xml('TABLE all_note', true, true, '')`,
		},
		{
			`column copy of table all_dump must not change`,
			`CREATE TABLE dump (tenant text NOT NULL, copy xml DEFAULT table_to_xml('note', true, true, ''))`,
		},
		{`view public.notes uses table all_note`, `CREATE VIEW public.notes AS SELECT * FROM note`},
		{`table public.copy is outside`, `CREATE TABLE public.copy (id text)`},
		{`constraint swapped on table all_link must refer`, `CREATE TABLE link (tenant text NOT NULL, note text,
			CONSTRAINT swapped FOREIGN KEY (note, tenant) REFERENCES note ON DELETE CASCADE)`},
		{
			`table part_rest has the rows of all`,
			`CREATE TABLE part (tenant text NOT NULL, id text) PARTITION BY LIST (id);
			CREATE TABLE part_rest PARTITION OF part DEFAULT`,
		},
		{`index part_id must include`, `CREATE UNIQUE INDEX part_id ON part_rest (id)`},
		{
			`index apart must include`,
			`CREATE EXTENSION btree_gist;
			CREATE TABLE slot (tenant text NOT NULL, id text, CONSTRAINT apart EXCLUDE USING gist (tenant WITH <>, id WITH =))`,
		},
		{`table all_child inherits`, `CREATE TABLE child () INHERITS (tag)`},
		{`sequence invoice_number_seq counts`, `CREATE TABLE invoice (tenant text NOT NULL, number serial)`},
		{`foreign table remote cannot`, `CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w;
			CREATE FOREIGN TABLE remote (tenant text) SERVER s`},
		{`conversion latin is not a kind`, `CREATE CONVERSION latin FOR 'LATIN1' TO 'UTF8' FROM iso8859_1_to_utf8`},
	}
	statements := []string{noteTable}
	for _, object := range objects {
		statements = append(statements, object.sql+";")
	}

	files := fstest.MapFS{
		"1_create.sql":               migrationFile(strings.Join(statements, "\n")),
		"20260101120000000_late.sql": migrationFile(`CREATE TABLE late (id text);`),
	}

	url := pgtest.URL(t)
	err := migrate(t, url, 1, files)
	require.ErrorIs(t, err, event.ErrConfig)
	for _, object := range objects {
		t.Run(object.problem, func(t *testing.T) { require.Regexp(t, object.problem, err.Error()) })
	}

	t.Run("a migration with a high number", func(t *testing.T) {
		require.ErrorContains(t, err, "migration 20260101120000000 runs after")
	})
	t.Run("the next start fails, too", func(t *testing.T) {
		require.ErrorIs(t, migrate(t, url, 1, files), event.ErrConfig)
	})
	t.Run("a corrected schema version is accepted", func(t *testing.T) {
		require.NoError(t, migrate(t, url, 2, fstest.MapFS{"1_create.sql": migrationFile(noteTable)}))
	})
}

func TestAllowedObjectsStayWithinTheTenant(t *testing.T) {
	t.Parallel()
	files := fstest.MapFS{"1_create.sql": migrationFile(noteTable + `
		CREATE EXTENSION pg_trgm;
		CREATE TYPE mood AS ENUM ('good');
		CREATE TYPE span AS RANGE (subtype = float8);
		CREATE TABLE tag (tenant text NOT NULL, note text CHECK (note <> ''),
			number int GENERATED ALWAYS AS IDENTITY (SEQUENCE NAME all_tag_number),
			FOREIGN KEY (tenant, note) REFERENCES note ON DELETE CASCADE DEFERRABLE);
		CREATE TABLE log (tenant text NOT NULL, id text, UNIQUE (tenant, id)) PARTITION BY LIST (id);
		CREATE TABLE all_log_rest PARTITION OF log DEFAULT;
		CREATE VIEW tagged AS SELECT note FROM tag;
		CREATE VIEW all_tagged AS SELECT note FROM tag;
		CREATE FUNCTION twice(n int) RETURNS int IMMUTABLE RETURN 2 * n;
		CREATE FUNCTION forget(which text) RETURNS void SET search_path FROM CURRENT
			LANGUAGE sql AS 'DELETE FROM cqrsflow_note_v1.note WHERE id = which';
		CREATE FUNCTION unlog() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN DELETE FROM log; RETURN OLD; END';
		CREATE TRIGGER unlog AFTER DELETE ON note FOR EACH ROW EXECUTE FUNCTION unlog();`)}
	url := pgtest.URL(t)
	require.NoError(t, migrate(t, url, 1, files))
	require.NoError(t, migrate(t, url, 1, files))

	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	execIn := func(tenant, statements string) error {
		const enter = "SET search_path = cqrsflow_note_v1; SET cqrsflow.tenant = '%s'; %s"
		_, err := conn.Exec(t.Context(), fmt.Sprintf(enter, tenant, statements))
		return err
	}
	const insert = `INSERT INTO note (id) VALUES ('n'); INSERT INTO tag (note) VALUES ('n'); INSERT INTO log (id) VALUES ('n')`
	require.NoError(t, execIn("one", insert))
	require.NoError(t, execIn("two", insert))
	require.NoError(t, execIn("one", `SELECT forget('n')`))
	require.ErrorContains(t, execIn("one", `TRUNCATE log`), "not a table")

	for _, table := range []string{"all_note", "all_tag", "all_log"} {
		var tenants []string
		require.NoError(t, conn.QueryRow(t.Context(), "SELECT array_agg(tenant) FROM "+table).Scan(&tenants))
		require.Equal(t, []string{"two"}, tenants, table)
	}

	t.Run("a migration that is added later does not escape the check", func(t *testing.T) {
		files["2_more.sql"] = migrationFile(`CREATE TABLE more (id text);`)
		require.Error(t, migrate(t, url, 1, files))
	})
}
