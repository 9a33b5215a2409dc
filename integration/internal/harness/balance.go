package harness

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"testing"
)

// servedPartitions matches the number of partitions in the response of a command processor's /readyz.
var servedPartitions = regexp.MustCompile(`"(\d+) partitions"`)

// AwaitBalanced waits until each command processor serves an equal share of all partitions.
func AwaitBalanced(t testing.TB, processors ...*Role) {
	t.Helper()
	Eventually(t, Timeout, "the processors serve equal shares", func() error { return checkBalanced(t, processors) })
}

func checkBalanced(t testing.TB, processors []*Role) error {
	total := Partitions * Aggregates
	for _, r := range processors {
		resp, err := Request(t.Context(), http.MethodGet, r.Ops+"/readyz", "")
		if err != nil {
			return err
		}

		m := servedPartitions.FindSubmatch(resp.Body)
		if m == nil {
			return fmt.Errorf("%s", resp)
		}

		n, err := strconv.Atoi(string(m[1]))
		if err != nil || n != total/len(processors) { // some partitions still have to move
			return fmt.Errorf("one processor serves %s of %d partitions", m[1], total)
		}
	}

	return nil
}

// Aggregates is the number of aggregate types and boundaries in Program. The default program has four: user,
// experiment, order and customer.
var Aggregates = 4
