//go:build full

package robustness_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// dev is killed several times during its import. Between two kills, it also starts without an import and stops
// normally. The final result is the same as after one uninterrupted import.
func TestDevKilledWhileImporting(t *testing.T) {
	file, want := model.CDNOW(t, cdnow, 10_000)
	r := faults.Random(t)
	// a lower limit than in smallTransactions, because dev has no network and is faster
	d := harness.NewDev(t, "--processor-batch-records", "100")
	total := int64(3 * len(want)) // per order: placed, paid, and recorded for its customer
	moments := faults.Moments(r, 3, 0.02, 0.6)
	for i, moment := range moments {
		d.Launch(t, "--import", file)
		g := d.Target(t)
		admin := kadm.NewClient(g.Kafka(t))
		var done int64
		poll.Eventually(t, harness.Timeout, "the import proceeds", func() (err error) {
			if done, err = validate.Ends(t.Context(), admin, g, "order.events", "customer.events"); err != nil {
				return err
			}

			if at := int64(moment * float64(total)); done < at || done == 0 {
				return fmt.Errorf("%d of %d events, to be killed at %d", done, total, at)
			}

			return nil
		})
		if err := d.Kill9(); err != nil {
			t.Fatal(err)
		}

		t.Logf("killed at %d of %d events", done, total)
		if out := d.Stdout.String(); strings.Contains(out, "import: ") || done >= total {
			t.Fatalf("the kill at %d of %d events came too late, after the import\n%s", done, total, out)
		}

		if i == 1 {
			d.Start(t)
			poll.Eventually(t, harness.Timeout, "the log is consistent", func() error {
				l, err := validate.ReadLog(t.Context(), d.Target(t))
				if err != nil {
					return err
				}

				if n := int64(len(l.Events)); n == 0 || n >= total {
					t.Fatalf("the log has %d events after a kill at %d of %d", n, done, total)
				}

				return l.Check()
			})
			d.Stop(t)
		}
	}

	g := d.Start(t, "--import", file)
	awaitOutput := func(what string) {
		t.Helper()
		poll.Eventually(t, harness.Timeout, "the import ends", func() error {
			if out := d.Stdout.String(); !strings.Contains(out, what) {
				return fmt.Errorf("the output is: %s", out)
			}

			return nil
		})
	}
	// The read models can have all orders while the import still repeats their commands.
	awaitOutput("All read models are complete")
	poll.Eventually(t, harness.Timeout, "everything is complete", func() error {
		return validate.Complete(t.Context(), g, want)
	})
	if err := validate.Everything(t.Context(), g, want); err != nil {
		t.Fatal(err)
	}

	verify(t, g, "order/cdnow-1", "customer/"+want["cdnow-1"].Customer)

	d.Stop(t)
	if out := d.Stdout.String(); !strings.Contains(out, "import: ") {
		t.Errorf("the last dev did not report its import: %s", out)
	}

	g = d.Start(t, "--import", file)
	awaitOutput("All read models are complete")
	awaitOutput("nothing changed")
	if err := validate.Everything(t.Context(), g, want); err != nil {
		t.Fatal("after the second import: ", err)
	}

	d.Stop(t)
}

// verify runs cqrsflow's own checks of all read models, some streams and the topics.
func verify(t *testing.T, g harness.Target, streams ...string) {
	t.Helper()
	g.Must(t, "verify")
	for _, s := range streams {
		g.Must(t, "verify", s)
	}

	g.Must(t, "topology", "verify")
}
