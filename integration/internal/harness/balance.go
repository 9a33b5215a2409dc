package harness

import (
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// servedPartitions matches the number of partitions in the response of a command processor's /readyz.
var servedPartitions = regexp.MustCompile(`"(\d+) partitions"`)

// AwaitBalanced waits until each command processor serves an equal share of all partitions.
func AwaitBalanced(t testing.TB, processors ...*Role) {
	t.Helper()
	poll.Eventually(t, Timeout, "the processors serve equal shares", func() error {
		return checkBalanced(t, processors)
	})
}

// checkBalanced returns an error unless each processor reports an equal share of the partitions.
func checkBalanced(t testing.TB, processors []*Role) error {
	total := TotalPartitions(Partitions)
	sum := 0
	for _, processor := range processors {
		resp, err := Request(t.Context(), http.MethodGet, processor.Ops+"/readyz", "")
		if err != nil {
			return err
		}

		match := servedPartitions.FindSubmatch(resp.Body)
		if match == nil {
			return fmt.Errorf("%s", resp)
		}

		served, err := strconv.Atoi(string(match[1]))
		if err != nil || served < total/len(processors) { // some partitions still have to move
			return fmt.Errorf("one processor serves %s of %d partitions", match[1], total)
		}

		sum += served
	}

	if sum != total {
		return fmt.Errorf("the processors serve %d of %d partitions", sum, total)
	}

	return nil
}

// Logs counts the logs of Program. The default program has order and customer, and the built-in user and experiment.
var Logs = LogCounts{Partitioned: 2, Single: 2}

// LogCounts counts the logs to which the setting "partitions" applies, and those with a single partition.
type LogCounts struct{ Partitioned, Single int }

// TotalPartitions returns the number of partitions of all commands topics, for a value of the setting "partitions".
func TotalPartitions(setting int) int { return setting*Logs.Partitioned + Logs.Single }
