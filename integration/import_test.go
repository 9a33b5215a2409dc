//go:build integration || full

package integration_test

import (
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/model"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// After the import of real purchases, the totals are the same in SQL, in search and in the log, and the best customer's
// state at each date matches the file. A second import changes nothing.
func TestImport(t *testing.T) {
	testmode.RequireFull(t)
	n := 3000
	full := os.Getenv(model.CDNOWEnv) == "full"
	if full {
		n = 0
	}

	file, want := model.CDNOW(t, "testdata/cdnow.txt.gz", n)
	if full && want.Totals() != model.CDNOWTotals {
		t.Fatalf("the totals of the file are %+v", want.Totals())
	}

	onBoth(t, func(t *testing.T, g harness.Target) {
		first := runImport(t, g, file)
		if first.Accepted != 2*len(want) || first.Commands != first.Accepted {
			t.Fatalf("the import reports %+v, want %d commands", first, 2*len(want))
		}

		poll.Eventually(t, 5*harness.Timeout, "everything is complete", func() error {
			return validate.Complete(t.Context(), g, want)
		})
		if err := validate.Everything(t.Context(), g, want); err != nil {
			t.Fatal(err)
		}

		compareStatesWithFile(t, g, want)

		if second := runImport(t, g, file); second.Accepted != 0 || second.Before != 2*len(want) {
			t.Errorf("the second import reports %+v", second)
		}

		if err := validate.Everything(t.Context(), g, want); err != nil {
			t.Error("after the second import: ", err)
		}
	})
}

// imported is the output of `import --json`.
type imported struct{ Commands, Accepted, Before int }

func runImport(t *testing.T, g harness.Target, file string) (r imported) {
	t.Helper()
	out := g.Must(t, "import", "cdnow", "--json", file)
	if err := json.Unmarshal([]byte(out.Stdout), &r); err != nil {
		t.Fatal(err, out)
	}

	return r
}

// compareStatesWithFile compares the best customer's state at several dates with the purchases up to them.
func compareStatesWithFile(t *testing.T, g harness.Target, want model.Shop) {
	t.Helper()
	id, best := want.BestCustomer()
	first, err := time.Parse(time.DateOnly, best.FirstDay)
	if err != nil {
		t.Fatal(err)
	}

	last, err := time.Parse(time.DateOnly, best.LastDay)
	if err != nil {
		t.Fatal(err)
	}

	compared := 0
	for at := first; !at.After(last.AddDate(0, 0, 7)); at = at.AddDate(0, 0, 7) {
		then := model.Shop{}
		for order, o := range want {
			if o.Customer == id && o.Day <= at.Format(time.DateOnly) {
				then[order] = o
			}
		}

		c := then.Customers()[id]
		var got struct {
			Version int64
			State   struct {
				Orders        int64
				Units         int64
				Spent         struct{ Amount string }
				FirstPurchase time.Time
				LastPurchase  time.Time
			}
		}
		path := harness.Query("/v1/customers/"+id+"/state", "effectiveAt", at.Format(time.RFC3339))
		if err := g.Get(t.Context(), path, func(b []byte) error { return json.Unmarshal(b, &got) }); err != nil {
			t.Fatal(err)
		}

		s := got.State
		spent := fmt.Sprintf("%d.%02d", c.Cents/100, c.Cents%100)
		if s.Orders != c.Orders || s.Units != c.Units || s.Spent.Amount != spent ||
			s.FirstPurchase.Format(time.DateOnly) != c.FirstDay || s.LastPurchase.Format(time.DateOnly) != c.LastDay {
			t.Errorf("%s at %s is %+v, want %+v", id, at.Format(time.DateOnly), s, c)
		}

		compared++
	}

	if compared < 2 {
		t.Errorf("customer %s was compared at only %d dates", id, compared)
	}
}
