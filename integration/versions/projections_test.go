//go:build integration || full

package versions_test

import (
	"cmp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

const (
	insertDouble = `INSERT INTO revenue (id, cents, has_name) VALUES ($1, 2 * $2, $3 <> '')`
	refund       = `UPDATE revenue SET cents = 0 WHERE id = $1`
	addGross     = `ALTER TABLE revenue ADD gross integer NOT NULL DEFAULT 1`
	insertGross  = `INSERT INTO revenue (id, cents, has_name, gross) VALUES ($1, $2, $3 <> '', $2)`
	// clockColumns have other values in each run, or on each day.
	clockColumns = `, at timestamptz DEFAULT now(), day date DEFAULT current_date, token uuid DEFAULT gen_random_uuid(),
		second bigint DEFAULT extract(epoch FROM clock_timestamp())`
)

func TestChangedProjectionsAreRefused(t *testing.T) {
	s := newSystem(t)
	s.serve(release{columns: clockColumns})

	for name, changed := range map[string]release{
		"another value":   {onBooked: insertDouble},
		"another handler": {onAnonymized: refund},
		"fewer rows":      {onAnonymized: `DELETE FROM revenue WHERE id = $1`},
		"a new column":    {migration: addGross, onBooked: insertGross},
		"the same values in other rows": {onBooked: `INSERT INTO revenue (id, cents, has_name)
			VALUES (translate($1, '12', '21'), $2, $3 <> '')`},
	} {
		t.Run(name, func(t *testing.T) {
			changed.columns = clockColumns
			requireRefusal(t, s.migrate(changed), "the projection revenue", raiseSchemaVersion)
		})
	}

	s.await(`SELECT count(*) = 0 FROM pg_attribute WHERE attname = 'gross'`)
	s.await(`SELECT count(*) = 0 FROM pg_namespace WHERE nspname ~ 'revenue_v' AND nspname !~ 'v1$'`)

	raised := release{onAnonymized: refund, schemaVersion: 2}
	require.NoError(t, s.migrate(raised))
	s.mustStart(raised)
	s.await(`SELECT sum(cents) = 350 FROM cqrsflow_views.revenue`)
}

func TestAChangedApplyIsRefusedWithTheKeysThatAreNotPersonal(t *testing.T) {
	s := newSystem(t)
	s.serve(release{usesApply: true})

	requireRefusal(t, s.migrate(release{usesApply: true, onBooked: insertDouble}),
		raiseSchemaVersion, "changed b-1: cents\n")

	err := s.migrate(release{usesApply: true, onBooked: `INSERT INTO revenue VALUES ($3, $2, $1 <> '')`})
	requireRefusal(t, err, raiseSchemaVersion, "3 removed, 3 added")
	assert.NotContains(t, err.Error(), "name of")
}

func TestCorrectProjectionsAreDeployed(t *testing.T) {
	const readsFees = `UPDATE revenue SET cents = (SELECT fee FROM public.fees) WHERE id = $1`
	const stampsRows = `INSERT INTO revenue VALUES ($1, $2, $3 <> '', extract(epoch FROM clock_timestamp()))`
	for name, c := range map[string]struct {
		first, second release
		// between runs after the first release has stopped.
		between string
		leftOut string
	}{
		"the same results from other code": {
			first:  release{usesApply: true},
			second: release{usesApply: true, onBooked: `INSERT INTO revenue SELECT $1::text, $2::int, length($3) > 0`},
		},
		"defaults from clocks and chance": {
			first:   release{columns: clockColumns + ", n serial", key: "n"},
			second:  release{columns: clockColumns + ", n serial", key: "n"},
			between: `UPDATE cqrsflow_revenue_v1.revenue SET day = day - 1, n = n + 10`,
			leftOut: "revenue.at, revenue.day, revenue.token, revenue.second, revenue.n in the projection revenue",
		},
		"a handler that reads the clock": {
			first:   release{columns: ", second numeric", onBooked: stampsRows},
			second:  release{columns: ", second numeric", onBooked: stampsRows},
			leftOut: "revenue.second in the projection revenue",
		},
		"a handler that skips erased names": {second: release{onBooked: `INSERT INTO revenue
			SELECT $1::text, $2::int, true WHERE $3 <> ''`}},
		"an index and columns for later events": {
			second: release{migration: addGross + `, ADD n serial, ADD note text,
				ADD twice int GENERATED ALWAYS AS (2 * cents) STORED; CREATE INDEX ON revenue (cents)`},
			leftOut: "what the new migration files do",
		},
		"a volatile column": {
			first:   release{onAnonymized: readsFees},
			second:  release{onAnonymized: readsFees, volatile: []string{"revenue.cents"}},
			between: `UPDATE public.fees SET fee = 2`,
			leftOut: "revenue.cents in the projection revenue, because VolatileColumns",
		},
		"the correction of a dead letter": {
			first:   release{onAnonymized: `UPDATE revenue SET cents = cents / 0 WHERE id = $1`},
			second:  release{onAnonymized: refund},
			leftOut: "the effects of 1 events in the projection revenue",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(t)
			s.exec(`CREATE TABLE public.fees AS SELECT 1 AS fee`)
			s.serve(c.first)
			if c.between != "" {
				s.exec(c.between)
			}

			require.NoError(t, s.migrate(c.second))
			assert.Contains(t, s.log(), "the projection revenue: 3 rows")
			if c.leftOut == "" {
				assert.NotContains(t, s.log(), "Left out")
			} else {
				assert.Contains(t, s.log(), c.leftOut)
			}

			careless := c.second
			careless.onBooked = strings.Replace(cmp.Or(c.second.onBooked, insertRevenue), "$1", "'x' || $1", 1)
			requireRefusal(t, s.migrate(careless), raiseSchemaVersion)
		})
	}
}

func TestRefusalsOfCorrectProjectionsNameTheWayOut(t *testing.T) {
	const readsFees = `UPDATE revenue SET cents = (SELECT fee FROM public.fees) WHERE id = $1`
	for name, c := range map[string]struct {
		first, second release
		between, hint string
	}{
		"a migration that adapts the rows": {
			second: release{migration: `UPDATE revenue SET cents = 2 * cents`, onBooked: insertDouble},
			hint:   "Nothing has checked what the new migration files do",
		},
		"a table of the application": {
			first:   release{onAnonymized: readsFees},
			second:  release{onAnonymized: readsFees},
			between: `UPDATE public.fees SET fee = 2`,
			hint:    "VolatileColumns",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSystem(t)
			s.exec(`CREATE TABLE public.fees AS SELECT 1 AS fee`)
			s.serve(c.first)
			s.exec(cmp.Or(c.between, "SELECT"))

			c.second.executable = "5d41402a"
			requireRefusal(t, s.migrate(c.second), "revenue.cents", c.hint, "--accept revenue@5d41402a")
			require.NoError(t, s.migrateWith(c.second, "ACCEPT=revenue@5d41402a"))
			s.mustStart(c.second)
		})
	}
}

func TestAStatementThatCannotRunFailsWithoutWaitingForTheLimit(t *testing.T) {
	s := newSystem(t)
	s.serve(release{})

	requireRefusal(t, s.migrate(release{onAnonymized: `DELETE FROM revenues WHERE id = $1`}),
		"the projection revenue", `"revenues" does not exist`)
	assert.NotContains(t, s.log(), "waiting")
}

func TestTheComparisonChangesNoTableOfTheApplication(t *testing.T) {
	charges := release{onAnonymized: `UPDATE public.fees SET fee = fee + 1 WHERE $1 <> ''`}
	s := newSystem(t)
	s.exec(`CREATE TABLE public.fees AS SELECT 0 AS fee`)
	s.serve(charges)

	require.NoError(t, s.migrate(charges))
	assert.Contains(t, s.log(), "everything in the projection revenue, because it writes to public.fees")
	s.await(`SELECT fee = 1 FROM public.fees`)
}

func TestAChangeIsFoundOnceAnEventShowsIt(t *testing.T) {
	s := newSystem(t)
	first := s.mustStart(release{})
	first.send("b-1", book("ada", 100))
	first.awaitReadModels(1)
	require.NoError(t, s.migrate(release{onAnonymized: refund}), "no event needs the new handler")

	first.send("b-1", &hotelv1.Anonymize{})
	first.send("b-2", book("bea", 250))
	first.awaitReadModels(3)
	requireRefusal(t, s.migrate(release{onAnonymized: refund}), raiseSchemaVersion)
}

func TestAnErasureHidesOnlyTheColumnsThatDependOnIt(t *testing.T) {
	const clears = `UPDATE revenue SET name = '' WHERE $1 = 'ada' AND id = 'b-1' OR name ~ '@'`
	storing := func(values string) release {
		return release{columns: `, name text`, onForgotten: clears, onBooked: `INSERT INTO revenue VALUES ` + values}
	}
	s := newSystem(t)
	first := s.mustStart(storing(`($1, $2, $3 <> '', $3)`))
	first.sendUsualCommands()
	_, err := personaldata.Erase(t.Context(), first.app, "ada")
	require.NoError(t, err)
	first.awaitReadModels(usualEvents + 1)

	require.NoError(t, s.migrate(storing(`($1, $2, $3 <> '', $3)`)))
	assert.Contains(t, s.log(), `  revenue.has_name in the projection revenue`)

	err = s.migrate(storing(`($1, $2, $3 <> '', upper($3))`))
	requireRefusal(t, err, "other values for revenue.name:")
	assert.NotContains(t, strings.ToLower(err.Error()), "name of", "the message has personal data")
}

func TestABrokenHandlerForErasuresIsRefusedBeforeTheFirstErasure(t *testing.T) {
	erasing := func(statement string) release {
		return release{columns: `, name text`, onForgotten: statement, onBooked: `INSERT INTO revenue
			VALUES ($1, $2, true, upper($3))`}
	}
	s := newSystem(t)
	s.serve(erasing(`UPDATE revenue SET name = NULL WHERE $1 <> ''`))

	requireRefusal(t, s.migrate(erasing("")), "keeps personal data in revenue.name after an erasure")
	require.NoError(t, s.migrate(erasing(`DELETE FROM revenue WHERE $1 <> ''`)))
}

func TestTenantsAndBoundariesAreCompared(t *testing.T) {
	inTenants := func(r release) release {
		r.more = []cqrsflow.Part{cqrsflow.Tenants()}
		r.options = []decider.Option{decider.Boundary("reception")}
		r.key, r.columns = "id, tenant", ", tenant text NOT NULL"
		return r
	}
	s := newSystem(t)
	first := s.mustStart(inTenants(release{}))
	client, err := cqrsflow.Client(first.app, first.release.aggregate())
	require.NoError(t, err)
	for tenant, cents := range map[string]int64{"acme": 100, "umbra": 250} {
		_, err := client.Do(principal.WithTenant(t.Context(), tenant), "b-1", book("ada", cents))
		require.NoError(t, err)
	}

	first.awaitReadModels(2)
	first.stop()

	err = s.migrate(inTenants(release{owner: narrowOwner, onBooked: insertDouble}))
	requireRefusal(t, err, raiseListVersion, raiseSchemaVersion)
	require.NoError(t, s.migrate(inTenants(release{})))
	assert.NotContains(t, s.log(), "Left out")

	requireRefusal(t, s.migrate(inTenants(release{owner: narrowOwner})), "umbra/booking/b-1")
	s.exec(`INSERT INTO cqrsflow_meta.dropped (consumer, version, aggregate, source, partition, "offset", stream,
		reason, attempts) VALUES ('bookings', 1, 'reception', 'events', 0, 1, 'umbra/booking/b-1', 'a test', 1)`)
	require.NoError(t, s.migrate(inTenants(release{owner: narrowOwner})))
}
