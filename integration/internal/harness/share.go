package harness

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"testing"
)

// served matches the number of partitions in the answer of a command processor's /readyz.
var served = regexp.MustCompile(`"(\d+) partitions"`)

// AwaitBalanced waits until each command processor serves an equal share of all partitions.
func AwaitBalanced(t testing.TB, processors ...*Role) {
	t.Helper()
	Eventually(t, Timeout, "the processors serve equal shares", func() error { return shared(t, processors) })
}

func shared(t testing.TB, processors []*Role) error {
	all := Partitions * Aggregates
	for _, r := range processors {
		a, err := Request(t.Context(), http.MethodGet, r.Ops+"/readyz", "")
		if err != nil {
			return err
		}

		m := served.FindSubmatch(a.Body)
		if m == nil {
			return fmt.Errorf("%s", a)
		}

		// some partitions still have to move
		if n, err := strconv.Atoi(string(m[1])); err != nil || n != all/len(processors) {
			return fmt.Errorf("one processor serves %s of %d partitions", m[1], all)
		}
	}

	return nil
}

// Aggregates is the number of aggregate types and boundaries of the Program; by default user, experiment, order and
// customer.
var Aggregates = 4
