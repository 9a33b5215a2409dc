//go:build integration || full

package cli

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// rebuildAndHeal corrupts the read models and repairs them, by healing and by rebuilding.
func rebuildAndHeal(t *testing.T, d *running) {
	t.Helper()
	sql, err := pgx.Connect(t.Context(), d.file().Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer sql.Close(t.Context())
	if _, err := sql.Exec(t.Context(),
		`UPDATE cqrsflow_views.orders SET state = state || '{"customer": "eve"}'; DELETE FROM cqrsflow_views.history_events; INSERT INTO cqrsflow_daily_sales_v1.partition_sales VALUES ('2000-01-01', 'USD', 0, 1, 1, 1)`); err != nil {
		t.Fatal(err)
	}

	if out := d.client(1, "verify", "orders"); !strings.Contains(out, `orders: states o-1: state is`) {
		t.Errorf("verify: %s", out)
	}

	if out := d.client(0, "verify", "--heal"); strings.Count(out, "readers now see version") != 3 ||
		!strings.Contains(out, "partition_sales has 1 rows; version 1 had 2 (-1)") ||
		!strings.Contains(out, "FEWER rows") {
		t.Errorf("verify --heal: %s", out)
	}

	d.client(0, "verify")
	d.client(1, "projection", "cancel", "orders")
	d.client(1, "projection", "drop", "daily_sales", "--version", "3") // 2 was only compared
	d.client(0, "projection", "drop", "daily_sales", "--version", "1")
	if out := d.client(0, "projection", "rebuild", "--all", "--json"); strings.Count(out, `"active"`) != projections {
		t.Errorf("rebuild --all: %s", out)
	}

	if out := d.client(0, "projection", "list"); strings.Count(out, "Stable") != projections ||
		strings.Count(out, "retired") != projections {
		t.Errorf("projection list: %s", out)
	}

	d.client(0, "verify")
}

// projections is the number of projections in dev.
const projections = 6

// If dev is killed during a rebuild, it continues the same rebuild after a restart.
func TestDevKilledWhileRebuilding(t *testing.T) {
	testmode.RequireFull(t)
	t.Parallel()
	const n = 4000
	dir := filepath.Join(t.TempDir(), "data")
	d := spawnDev(t, dir, "--import", cdnowFile(t, n))
	d.await("All read models are complete")
	if out := d.client(0, "projection", "rebuild", "--all",
		"--no-wait"); strings.Count(out, "version 2 is being built") != projections {
		t.Errorf("rebuild: %s", out)
	}

	d.kill()
	d.wait()

	d = spawnDev(t, dir)
	d.await("Ctrl-C stops")
	if versions := versionsOf(t, d); len(versions) != 2*projections {
		t.Errorf("%+v", versions)
	}

	for _, projection := range []string{"orders", "customers", "daily_sales", "history"} {
		for deadline := time.Now().Add(time.Minute); !slices.ContainsFunc(versionsOf(t, d),
			func(v operator.ProjectionVersion) bool {
				return v.Projection == projection && v.Version == 2 && v.State == operator.VersionActive
			}); {
			if time.Now().After(deadline) {
				t.Fatalf("%s is not rebuilt: %+v", projection, versionsOf(t, d))
			}
		}
	}

	d.client(0, "verify")
	var sales struct{ Items []struct{ Orders int } }
	d.get("/v1/sales/daily", &sales)
	sold := 0
	for _, day := range sales.Items {
		sold += day.Orders
	}

	if sold != n {
		t.Errorf("%d orders were sold, want %d", sold, n)
	}

	d.stop()
	if code := d.wait(); code != 0 {
		t.Errorf("dev ended with %d\n%s", code, d.stderr)
	}
}

// versionsOf lists the versions of read models. Even during many writes, done and lag must add up to the total.
func versionsOf(t *testing.T, d *running) (versions []operator.ProjectionVersion) {
	t.Helper()
	if err := json.Unmarshal([]byte(d.client(0, "projection", "list", "--json")), &versions); err != nil {
		t.Fatal(err)
	}

	for _, v := range versions {
		if v.Done+v.Lag != v.Total {
			t.Errorf("%s: %d of %d are done, but the lag is %d", v.Projection, v.Done, v.Total, v.Lag)
		}
	}

	return versions
}
