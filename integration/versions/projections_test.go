//go:build integration || full

package versions_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event/principal"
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
		"another value":          {onBooked: insertDouble},
		"another value in Apply": {onBooked: insertDouble, usesApply: true},
		"another handler":        {onAnonymized: refund},
		"fewer rows":             {onAnonymized: `DELETE FROM revenue WHERE id = $1`},
		"a new column":           {migration: addGross, onBooked: insertGross},
		"the same values in other rows": {onBooked: `INSERT INTO revenue (id, cents, has_name)
			VALUES (translate($1, '12', '21'), $2, $3 <> '')`},
	} {
		t.Run(name, func(t *testing.T) {
			changed.columns = clockColumns
			requireRefusal(t, s.migrate(changed), "the projection revenue", raiseSchemaVersion)
		})
	}

	s.await(`SELECT count(*) = 0 FROM pg_attribute WHERE attname = 'gross'`)
	s.await(`SELECT count(*) = 0 FROM pg_namespace WHERE nspname LIKE '%sample%'`)

	raised := release{onAnonymized: refund, schemaVersion: 2}
	require.NoError(t, s.migrate(raised))
	s.mustStart(raised)
	s.await(`SELECT sum(cents) = 350 FROM cqrsflow_views.revenue`)
}

func TestCorrectProjectionsAreDeployed(t *testing.T) {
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
		"live rows that differ from a rebuild": {between: `UPDATE cqrsflow_revenue_v1.revenue SET cents = 0`},
		"clocks and chance": {
			first:  release{columns: clockColumns},
			second: release{columns: clockColumns},
			between: `UPDATE cqrsflow_meta.digests SET recording = regexp_replace(recording::text,
				'(revenue.day": \{[^}]*"values": ")', '\1yesterday')::jsonb`,
		},
		"a handler that skips erased names": {second: release{onBooked: `INSERT INTO revenue
			SELECT $1::text, $2::int, true WHERE $3 <> ''`}},
		"an index and columns for later events": {second: release{migration: addGross + `, ADD n serial, ADD note text;
			CREATE INDEX ON revenue (cents)`}},
		"a migration that adapts the rows": {
			second:  release{migration: `UPDATE revenue SET cents = 2 * cents`, onBooked: insertDouble},
			leftOut: "00002_change.sql changes existing rows",
		},
		"a table of the application": {
			first:   release{onAnonymized: `UPDATE revenue SET cents = (SELECT fee FROM public.fees) WHERE id = $1`},
			second:  release{onAnonymized: `UPDATE revenue SET cents = (SELECT fee FROM public.fees) WHERE id = $1`},
			between: `UPDATE public.fees SET fee = 2`,
			leftOut: "also depend on public.fees",
		},
		"the correction of a dead letter": {
			first:  release{onAnonymized: `UPDATE revenue SET cents = cents / 0 WHERE id = $1`},
			second: release{onAnonymized: refund},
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
			if c.leftOut == "" {
				assert.NotContains(t, s.log(), "left out")
			} else {
				assert.Contains(t, s.log(), c.leftOut)
			}
		})
	}
}

func TestTheRunningReleaseRecordsNewEventTypes(t *testing.T) {
	s := newSystem(t)
	first := s.mustStart(release{})
	first.send("b-1", book("ada", 100))
	first.awaitReadModels(1)
	require.NoError(t, s.migrate(release{onAnonymized: refund}), "no event needs the new handler")

	first.send("b-1", &hotelv1.Anonymize{})
	s.await(`SELECT bool_or(recording->'types' ? 'booking hotel.v1.Anonymized') FROM cqrsflow_meta.digests`)
	requireRefusal(t, s.migrate(release{onAnonymized: refund}), raiseSchemaVersion)
}

func TestDigestsDependOnNoPersonalData(t *testing.T) {
	storesNames := release{columns: `, name text`, onBooked: `INSERT INTO revenue VALUES ($1, $2, true, $3)`}
	s := newSystem(t)
	s.serve(storesNames)
	s.exec(`DELETE FROM cqrsflow_personal_data.keys`)

	require.NoError(t, s.migrate(storesNames))
	storesNames.onBooked = `INSERT INTO revenue VALUES ($1, $2, $3 <> '')`
	requireRefusal(t, s.migrate(storesNames), "revenue.name")
}

func TestABrokenHandlerForErasuresIsRefusedBeforeTheFirstErasure(t *testing.T) {
	erasing := func(statement string) release {
		return release{columns: `, name text`, onForgotten: statement, onBooked: `INSERT INTO revenue
			VALUES ($1, $2, true, upper($3))`}
	}
	s := newSystem(t)
	s.serve(erasing(`UPDATE revenue SET name = NULL WHERE $1 <> ''`))

	requireRefusal(t, s.migrate(erasing("")), "revenue.name after an erasure, which leaves personal data there")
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
	require.NotContains(t, s.log(), "left out")
	requireRefusal(t, err, raiseListVersion, raiseSchemaVersion)
	require.NoError(t, s.migrate(inTenants(release{})))
	assert.NotContains(t, s.log(), "left out")

	s.forgetDigests()
	requireRefusal(t, s.migrate(inTenants(release{owner: narrowOwner})), "umbra/booking/b-1")
	s.exec(`INSERT INTO cqrsflow_meta.dropped (consumer, version, aggregate, source, partition, "offset", stream,
		reason, attempts) VALUES ('bookings', 1, 'reception', 'events', 0, 1, 'umbra/booking/b-1', 'a test', 1)`)
	require.NoError(t, s.migrate(inTenants(release{owner: narrowOwner})))
}
