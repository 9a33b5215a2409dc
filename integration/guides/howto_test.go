//go:build integration || full

package guides_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/docs/examples/depot"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

func TestPublicRoutesBehindTheGateway(t *testing.T) {
	harness.RequirePrograms(t, "curl", "openssl")
	t.Setenv("WEBHOOK_SECRET", "s3cret")
	t.Setenv("LINK_SECRET", "links")
	dev := harness.NewDev(t, "--gateway-routes", "../../docs/examples/depot/routes.yaml")
	target := dev.Start(t)
	defer dev.Stop(t)
	s := &system{dir: t.TempDir(), settings: target.Settings}

	t.Run("a webhook that is delivered twice counts once", func(t *testing.T) {
		script := blocks(t, "guides/routes.md#receive-a-webhook", "sh", 1)[0]
		repetition := script[strings.Index(script, "curl"):]
		output := s.run(t, strings.ReplaceAll(script+repetition, "localhost:8080", target.API))
		require.Equal(t, 2, strings.Count(output, "200 OK"), output)

		events := s.await(t, "cqrsflow stream show parcel/p-1", "Paid")
		require.Equal(t, 1, strings.Count(events, "Paid"), events)
	})

	t.Run("a tracking link is limited for each address", func(t *testing.T) {
		link := target.API + depot.TrackingLink([]byte("links"), "p-1")
		s.await(t, "curl -s '"+link+"'", `{"depot":"","status":"paid"}`)

		var last harness.Response
		for range 61 { // more than two windows permit
			var err error
			last, err = harness.Request(t.Context(), http.MethodGet, link, "")
			require.NoError(t, err)
			if last.Status != http.StatusOK {
				break
			}
		}

		require.Equal(t, http.StatusTooManyRequests, last.Status, last.String())
		require.NotEmpty(t, last.Header.Get("Retry-After"))
	})
}

// Like a project from init, the depot has accounts and a gateway without a file of routes.
func TestPublicEndpointsBehindTheDefaultGateway(t *testing.T) {
	harness.RequirePrograms(t, "curl", "openssl")
	t.Setenv("WEBHOOK_SECRET", "s3cret")
	t.Setenv("LINK_SECRET", "links")
	dev := harness.NewDev(t)
	target := dev.Start(t)
	defer dev.Stop(t)
	s := &system{dir: t.TempDir(), settings: target.Settings}

	t.Run("a webhook", func(t *testing.T) {
		script := blocks(t, "guides/routes.md#receive-a-webhook", "sh", 1)[0]
		require.Contains(t, s.run(t, strings.ReplaceAll(script, "localhost:8080", target.API)), "200 OK")
	})

	t.Run("a secret link", func(t *testing.T) {
		s.await(t, "curl -s '"+target.API+depot.TrackingLink([]byte("links"), "p-1")+"'", `"status":"paid"`)
	})

	t.Run("a public query", func(t *testing.T) {
		s.await(t, "curl -s "+target.API+"/v1/prices", `{"domestic":490}`)
	})

	t.Run("other queries need a login", func(t *testing.T) {
		require.Contains(t, s.run(t, "curl -s "+target.API+"/v1/parcels"), `"status":401`)
	})
}

func TestCorrectingEvents(t *testing.T) {
	t.Parallel()
	harness.RequirePrograms(t, "jq", "zstd")
	steps := blocks(t, "guides/schema-evolution.md#correct-wrong-events", "sh", 4)
	compensate, lookBack := steps[0], steps[1]
	rebuild, rewrite := steps[2], steps[3]

	s := newSystem(t, "depot")
	s.run(t, "cqrsflow topology apply")
	roles := s.serve(t)

	s.run(t, compensate)
	s.await(t, "cqrsflow stream show ledger/acme-2026-03", "c-2")
	require.Regexp(t, `(?s)"balanceCents": ?"490".*"balanceCents": ?"4900"`, s.run(t, lookBack))

	harness.Exec(t, s.servers.Postgres, "DELETE FROM depot_views.ledgers")
	require.Contains(t, s.run(t, rebuild), "readers now see")
	s.run(t, "cqrsflow verify ledgers")

	roles.Stop(t)
	s.run(t, rewrite)
	s.settings = append(s.settings, "CQRSFLOW_PREFIX=rewritten")
	defer s.serve(t).Stop(t)

	events := s.await(t, "cqrsflow stream show ledger/acme-2026-03", "c-2")
	require.Contains(t, events, "withheld")
	require.NotContains(t, events, "wrong tariff")
}

func TestMorePartitions(t *testing.T) {
	t.Parallel()
	steps := blocks(t, "guides/scaling.md#change-the-number-of-partitions", "sh", 5)
	prepare, listConsumers := steps[0], steps[1]
	finalBackup, restore := steps[2], steps[3]
	check := steps[4]

	s := newSystem(t, "depot")
	s.run(t, "cqrsflow topology apply")
	roles := s.serve(t)
	s.run(t, `cqrsflow user create grace@example.org --name Grace --roles admin
		cqrsflow publish ledger/acme-2026-03 charge '{"id": "c-1", "cents": 100}'`)

	s.run(t, prepare)
	const lastCommand = `cqrsflow publish ledger/acme-2026-03 charge '{"id": "c-2", "cents": 20}' --id last`
	s.run(t, lastCommand)
	s.run(t, listConsumers)
	roles.Stop(t)

	s.run(t, finalBackup)
	t.Run("the old system does not start", func(t *testing.T) {
		output, err := s.try(t, "cqrsflow serve --roles project --ops "+s.ops)
		require.Error(t, err)
		require.Contains(t, output, "has closed it for a migration")
	})

	t.Run("its role command can still decide late commands", func(t *testing.T) {
		process := harness.Start(t, "serve", s.settings, "serve", "--roles", "command", "--ops", s.ops,
			"--data", filepath.Join(s.dir, "data"))
		defer process.Stop(t)
		harness.AwaitReady(t, process, "http://"+s.ops)
	})

	require.Contains(t, s.run(t, restore), "and now has 16.")
	s.settings = append(s.settings, "CQRSFLOW_PREFIX=depot2", "CQRSFLOW_PARTITIONS=16")

	roles = s.serve(t)
	s.run(t, check)

	topics, err := kadm.NewClient(s.servers.Kafka(t)).ListTopics(t.Context(), "depot2.ledger.events")
	require.NoError(t, err)
	require.Len(t, topics["depot2.ledger.events"].Partitions, 16)
	require.Contains(t, s.run(t, "cqrsflow user list"), "grace@example.org")

	s.run(t, lastCommand) // a repetition; as a new command, it would be rejected
	s.await(t, "cqrsflow stream state ledger/acme-2026-03", `"120"`)
	roles.Stop(t)

	t.Run("roll back", func(t *testing.T) {
		s.settings = append(s.settings, "CQRSFLOW_PREFIX=depot", "CQRSFLOW_PARTITIONS=2")
		s.run(t, "cqrsflow topology apply --reopen")
		defer s.serve(t).Stop(t)

		require.Contains(t, s.run(t, "cqrsflow user list"), "grace@example.org")
		s.run(t, `cqrsflow publish ledger/acme-2026-03 charge '{"id": "c-3", "cents": 3}'`)
		s.await(t, "cqrsflow stream state ledger/acme-2026-03", `"123"`)
	})
}

// oldEvents fills the old store. The parcels were weighed during and after the bug that an upcaster repairs.
const oldEvents = `INSERT INTO events (stream_type, stream_id, version, type, data, created_at) VALUES
	('ledger', 'acme-2026-02', 1, 'Charged', '{"id": "c-1", "cents": 100}', '2026-02-03Z'),
	('ledger', 'acme-2026-02', 2, 'Closed', '{"next": "acme-2026-03", "balance_cents": 100}', '2026-03-01Z'),
	('ledger', 'acme-2026-03', 1, 'CarriedOver', '{"cents": 100}', '2026-03-01Z'),
	('parcel', 'p-1', 1, 'Weighed', '{"grams": 2}', '2026-03-05Z'),
	('parcel', 'p-2', 1, 'Weighed', '{"grams": 700}', '2026-04-05Z')`

func TestMigratingFromATable(t *testing.T) {
	t.Parallel()
	harness.RequirePrograms(t, "psql")
	const section = "guides/embedding.md#migrate-from-a-table-of-events"
	sql := blocks(t, section, "sql", 2)
	steps := blocks(t, section, "sh", 3)
	export, restore := steps[0], steps[1]
	verify := steps[2]

	s := newSystem(t, "cqrsflow")
	old := harness.Database(t, s.servers.Postgres, "old_store")
	s.settings = append(s.settings, "OLD_DATABASE="+old)
	harness.Exec(t, old, sql[0]+";"+oldEvents)
	require.NoError(t, os.WriteFile(filepath.Join(s.dir, "export.sql"), []byte(sql[1]), 0o600))

	s.run(t, export)
	require.Contains(t, s.run(t, restore), "Restored and compared 5 events")
	defer s.serve(t).Stop(t)
	s.run(t, verify)

	t.Run("the upcaster repairs only the events of the bug", func(t *testing.T) {
		require.Regexp(t, `"grams": ?2000\b`, s.run(t, "cqrsflow stream state parcel/p-1"))
		require.Regexp(t, `"grams": ?700\b`, s.run(t, "cqrsflow stream state parcel/p-2"))
	})

	t.Run("new events are written back for a rollback", func(t *testing.T) {
		s.run(t, `cqrsflow publish ledger/acme-2026-03 charge '{"id": "c-2", "cents": 20}'`)
		s.await(t, `psql "$OLD_DATABASE" -At -c "SELECT version, type, data->>'cents' FROM events"`, "2|Charged|20")
		s.await(t, "cqrsflow stream state ledger/acme-2026-03", `"120"`) // the import has caused no second carry-over
		s.run(t, verify)
	})

	t.Run("the comparison notices a missing event", func(t *testing.T) {
		harness.Exec(t, old, `INSERT INTO events (stream_type, stream_id, version) VALUES ('parcel', 'p-1', 2)`)
		output, err := s.try(t, verify)
		require.Error(t, err)
		require.Contains(t, output, "parcel|p-1|2")
	})
}
