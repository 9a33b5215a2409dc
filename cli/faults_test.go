//go:build integration || full

package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/testkit/pgtest"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// splitSystem runs the role api apart from the other roles, as the chart does. The subcommands call the role api.
type splitSystem struct {
	*testSystem
	db *pgx.Conn
	// workerOps is the URL of the operations port of the other roles.
	workerOps string
}

func newSplitSystem(t *testing.T) splitSystem {
	url := pgtest.OwnServer(t)
	s := splitSystem{testSystem: newTestSystem(t, shop())}
	s.environ = append(s.environ, "CQRSFLOW_POSTGRES_URL="+url, "CQRSFLOW_TOKEN=the-token-of-the-operator")
	s.run(0, "topology", "apply")
	s.workerOps = s.serve("command,react,project")
	apiOps := s.serve("api")
	s.environ = append(slices.Clip(s.environ), "CQRSFLOW_OPS_URL="+apiOps)

	var err error
	s.db, err = pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.db.Close(context.WithoutCancel(t.Context())) })

	s.run(0, "publish", "order/o-1", "place", orderOfOneCD)
	s.run(0, "publish", "order/o-1", "pay")
	poll.Within(t, time.Minute, "the customer's row has the purchase", func() bool { return recorded(t, url) == 1 })
	return s
}

// background runs a subcommand until it ends, or until the test ends.
func (s *testSystem) background(args ...string) *running {
	ctx, cancel := context.WithCancel(context.Background())
	started := &running{t: s.t, stdout: newOutput(), stderr: newOutput(), ended: make(chan int, 1)}
	env := s.env(started.stdout, args...)
	go func() { started.ended <- commandLine.Run(ctx, env) }()
	s.t.Cleanup(func() {
		cancel()
		started.wait()
	})
	return started
}

// serve starts roles, and returns the URL of their operations port when they are ready.
func (s *testSystem) serve(roles string) string {
	process := s.background("serve", "--roles", roles, "--http", "127.0.0.1:0", "--data", s.t.TempDir(),
		"--log-format", "json")
	process.await(`"msg":"started"`)
	url := "http://" + regexp.MustCompile(`"ops":"([^"]+)"`).FindStringSubmatch(process.stdout.String())[1]
	poll.Within(s.t, time.Minute, roles+" is ready", func() bool {
		code, _, _ := runCLI(s.t, "", nil, "ready", "--ops-url", url)
		return code == 0
	})
	return url
}

// awaitMatch repeats a subcommand until its output matches a pattern, and returns that output.
func (s splitSystem) awaitMatch(pattern string, args ...string) (printed string) {
	s.t.Helper()
	poll.Eventually(s.t, time.Minute, "an output that matches "+pattern, func() error {
		printed = s.run(0, args...)
		if !regexp.MustCompile(pattern).MatchString(printed) {
			return errors.New(printed)
		}

		return nil
	})
	return printed
}

func (s splitSystem) workerMetrics() string {
	response, err := http.Get(s.workerOps + "/metrics")
	require.NoError(s.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(s.t, err)
	return string(body)
}

// The parts share one system, because each start takes seconds. Each part but the last removes its fault.
func TestTheToolsTellTheTruth(t *testing.T) {
	t.Parallel()
	system := newSplitSystem(t)
	for _, part := range []struct {
		name string
		test func(*testing.T, splitSystem)
	}{
		{"a view blocks a rebuild", showsTheViewThatBlocksARebuild},
		{"PostgreSQL hangs", listsConsumersWhileATableIsLocked},
		{"a partition has no leader", worksWithoutTheLeaderOfAPartition},
		{"a list belongs to another release", verifiesTheOtherLists},
		{"a rebuild does not help", failsIfHealingDoesNotHelp},
	} {
		t.Run(part.name, func(t *testing.T) {
			within := system
			within.testSystem = new(*system.testSystem)
			within.t = t
			part.test(t, within)
		})
	}
}

func showsTheViewThatBlocksARebuild(t *testing.T, s splitSystem) {
	// The view gets a column that the next version lacks, as if a release had removed it.
	pgtest.Exec(t, s.db, `DO $$ BEGIN EXECUTE format(
			'CREATE OR REPLACE VIEW cqrsflow_views.orders AS SELECT *, 1 AS removed FROM (%s) AS former',
			rtrim(pg_get_viewdef('cqrsflow_views.orders'), ';')); END $$;
		CREATE VIEW public.report AS SELECT removed FROM cqrsflow_views.orders`)

	rebuild := s.background("projection", "rebuild", "orders")
	rebuild.await("view report depends on")
	assert.Regexp(t, `orders +2 +building.*view report depends on`, s.run(0, "projection", "list"))
	assert.Regexp(t, `orders +projection +failing.*view report depends on`, s.run(0, "consumer", "list"))
	assert.Contains(t, s.workerMetrics(), `cqrsflow_consumer_failing{consumer="orders",kind="projection"} 1`)

	pgtest.Exec(t, s.db, `DROP VIEW public.report`)
	require.Zero(t, rebuild.wait(), rebuild.stdout.String())
	s.awaitMatch(`orders +projection +running`, "consumer", "list", "orders")
}

func listsConsumersWhileATableIsLocked(t *testing.T, s splitSystem) {
	pgtest.Exec(t, s.db, `BEGIN; LOCK cqrsflow_meta.dead_letters`)
	defer pgtest.Exec(t, s.db, `ROLLBACK`)

	list := s.run(0, "consumer", "list")
	assert.Regexp(t, `\norders +projection +\w+ +\d+ +unknown +unknown +unknown .*not measured`, list)
	assert.Regexp(t, `\npurchases +reactor +running +0 +0 +0 +0`, list)
}

func worksWithoutTheLeaderOfAPartition(t *testing.T, s splitSystem) {
	fault := s.cluster.Fault(kfake.Fault{
		Keys:       []kmsg.Key{kmsg.Metadata},
		Topic:      "cqrsflow.customer.events",
		Partitions: []int32{0},
		Err:        kerr.LeaderNotAvailable,
		Count:      -1,
	})
	defer fault.Remove()

	list := s.awaitMatch(`\ncustomers +projection +\w+ +unknown +0 +0 +0 .*customer.events/0`, "consumer", "list")
	assert.Regexp(t, `\norders +projection +running +0 +0 +0 +0 +-`, list)

	versions := s.run(0, "projection", "list")
	assert.Regexp(t, `\ncustomers +1 +active .* unknown +unknown .*not measured`, versions)
	assert.Regexp(t, `\norders +\d +active .* \d+ of \d+`, versions)

	pgtest.Exec(t, s.db, `UPDATE cqrsflow_views.orders SET version = version + 7`)
	defer pgtest.Exec(t, s.db, `UPDATE cqrsflow_views.orders SET version = version - 7`)
	report := s.run(1, "verify", "--heal", "orders")
	assert.Contains(t, report, "NOT CHECKED: the log customer")
	assert.Contains(t, report, "orders: states o-1: version is")
	assert.Contains(t, report, "Do not rebuild anything until all checks of the log can run")
}

func verifiesTheOtherLists(t *testing.T, s splitSystem) {
	s.run(0, "consumer", "pause", "customers")
	defer s.run(0, "consumer", "resume", "customers")
	const shift = `UPDATE cqrsflow_meta.versions SET schema_version = schema_version + $1 WHERE consumer = 'customers'`
	pgtest.Exec(t, s.db, shift, 1)
	defer pgtest.Exec(t, s.db, shift, -1)

	report := s.run(1, "verify", "customers", "orders")
	assert.Regexp(t, `NOT CHECKED: customers: .*another release`, report)
	assert.Regexp(t, `\norders +1 +0 +1`, report)

	pgtest.Exec(t, s.db, `UPDATE cqrsflow_views.orders SET version = 9`)
	report = s.run(1, "verify", "--heal", "customers", "orders")
	assert.Regexp(t, `(?s)readers now see version.*After the rebuild:.*\norders +1 +0 +1`, report)
	assert.NotContains(t, report, "agree")
}

func failsIfHealingDoesNotHelp(t *testing.T, s splitSystem) {
	// Each version gets another row, as if the projection depended on a random number.
	pgtest.Exec(t, s.db, `CREATE FUNCTION public.add_noise() RETURNS event_trigger LANGUAGE plpgsql AS $$
		DECLARE created text;
		BEGIN
			FOR created IN SELECT object_identity FROM pg_event_trigger_ddl_commands()
				WHERE object_type = 'table' AND command_tag = 'CREATE TABLE' AND object_identity LIKE '%.partition_sales'
			LOOP
				EXECUTE format('INSERT INTO %s VALUES (''2000-01-01'', ''USD'', 0, 1, 1, random() * 1e9)', created);
			END LOOP;
		END $$;
		CREATE EVENT TRIGGER noise ON ddl_command_end EXECUTE FUNCTION public.add_noise()`)

	report := s.run(1, "verify", "--heal", "daily_sales")
	assert.Contains(t, report, "readers now see version")
	assert.Contains(t, report, "The rebuild has not removed the differences of daily_sales")
}
