//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// checkFinished reads the finished jobs before the successes, because a call succeeds before its job is finished.
func (r *run) checkFinished() error {
	var finished []jobs.Finished
	for _, name := range []string{bank.Subscriber, bank.Webhooks} {
		var page jobs.FinishedPage
		path := fmt.Sprintf("/jobs/finished?limit=%d&consumer=%s", jobs.MaxLimit, name)
		if err := r.get(r.processes[0].pipeline(path), &page); err != nil {
			return err
		}

		finished = append(finished, page.Items...)
	}

	successes, err := os.ReadFile(bank.SuccessesFile(r.defectsDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	return checkFinishedHaveSucceeded(finished, string(successes))
}

// checkFinishedHaveSucceeded takes the content of bank.SuccessesFile.
func checkFinishedHaveSucceeded(finished []jobs.Finished, successes string) error {
	hasSucceeded := map[string]bool{}
	for line := range strings.Lines(successes) {
		hasSucceeded[strings.TrimSpace(line)] = true
	}

	for _, job := range finished {
		if !job.Skipped && !hasSucceeded[job.Consumer+" "+job.Input] {
			return lawFinished.violated("%s (%s) is listed as succeeded, but none of its calls has", job.ID, job.Input)
		}
	}

	return nil
}

func TestTheLawOfFinishedJobsCanFail(t *testing.T) {
	finished := []jobs.Finished{{Consumer: bank.Webhooks, Subject: jobs.Subject{Input: "a/1"}}}
	assertVerdict(t, "", checkFinishedHaveSucceeded(finished, "webhooks a/1\n"))
	assertVerdict(t, "none of its calls", checkFinishedHaveSucceeded(finished, "webhooks a/2\nbonuses a/1\n"))
}
