package cqrsflowtest

import (
	"strconv"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// AwaitDeadLetter waits until a record with the key is a dead letter of the named inbound (inbound.Spec.Name), and
// returns the reason. The key may have at most 200 bytes. After a minute, the test fails.
func AwaitDeadLetter(t testing.TB, inbound, key string) (reason string) {
	t.Helper()
	admin := Start(t).services.Consumers
	filter := jobs.Filter{Consumer: inbound, States: []jobs.State{jobs.Dead}}
	timeout := time.After(awaitTimeout)
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		var letters []jobs.Job
		err := admin.EachJob(t.Context(), filter, func(job jobs.Job) { letters = append(letters, job) })
		if err != nil {
			t.Fatal("cqrsflowtest: list the dead letters: ", err)
		}

		for _, letter := range letters {
			if `"`+letter.Key+`"` == strconv.Quote(key) {
				return letter.Error
			}
		}

		select {
		case <-timeout:
			t.Fatalf("%s has no dead letter with the key %q after %v; its dead letters: %+v",
				inbound, key, awaitTimeout, letters)
		case <-ticker.C:
		}
	}
}
