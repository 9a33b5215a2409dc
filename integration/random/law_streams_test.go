//go:build integration || full

package random_test

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// failOneEvent makes the webhook of one account fail, and requires a delivery for another account with the same key.
// It runs after the recovery, when nothing else can explain a delay, on the state that the plan has left.
func (r *run) failOneEvent(p plan) error {
	s := step{tenant: len(p) % len(bank.Tenants), choice: 1}
	failing := account(s.tenantName(), "a0")
	healthy := account(s.tenantName(), "a1")
	failingRef := s.tenantName() + "-failing"
	healthyRef := s.tenantName() + "-healthy"

	endpoint := bank.EndpointFile(r.defectsDir, failing.tenant, failing.id)
	kinds := []string{"fail", bank.Hang}
	r.must(os.WriteFile(endpoint, []byte(kinds[len(p)/len(bank.Tenants)%len(kinds)]), 0o600))
	defer func() { r.must(os.Remove(endpoint)) }()

	for _, credit := range []struct {
		to    stream
		ref   string
		check func() error
	}{
		{failing, failingRef, r.checkFailureIsListed},
		{healthy, healthyRef, func() error {
			deliveries, err := os.ReadFile(bank.DeliveriesFile(r.defectsDir))
			r.must(err)
			return checkOnlyOneStreamWaits(string(deliveries), failingRef, healthyRef)
		}},
	} {
		if !r.adjust(s, credit.to, credit.ref, 1) { // After a rollback, the account may be too new.
			r.logf("the law %q is not checked, because %v accepts no credit", lawStreams, credit.to)
			return context.Cause(r.ctx)
		}

		if err := poll.Try(time.Minute, credit.check); err != nil {
			return err
		}
	}

	return nil
}

// checkFailureIsListed requires that an operator sees a stream whose webhook has failed.
func (r *run) checkFailureIsListed() error {
	waiting, err := r.listJobs(r.processes[0], "state=waiting&consumer="+bank.Webhooks)
	if err != nil {
		return err
	}

	if !slices.ContainsFunc(waiting, func(job jobs.Job) bool { return job.Attempts > 0 }) {
		return lawStreams.unmet("no job is listed whose call has failed")
	}

	return nil
}

// checkOnlyOneStreamWaits requires that a credit has been delivered while an earlier credit of its key still fails.
func checkOnlyOneStreamWaits(deliveries, failingRef, healthyRef string) error {
	delivered := strings.Fields(deliveries)
	if slices.Contains(delivered, failingRef) {
		return fmt.Errorf("a step has failed: the webhook has accepted %s", failingRef)
	}
	if !slices.Contains(delivered, healthyRef) {
		return lawStreams.unmet("%s waits for %s, which is in another stream", healthyRef, failingRef)
	}

	return nil
}

func TestTheLawOfTheStreamsCanFail(t *testing.T) {
	assertVerdict(t, "", checkOnlyOneStreamWaits("north/a1 good\n", "bad", "good"))
	assertVerdict(t, "good waits for bad", checkOnlyOneStreamWaits("north/a1 old\n", "bad", "good"))
	assertVerdict(t, "has accepted bad", checkOnlyOneStreamWaits("north/a0 bad\nnorth/a1 good\n", "bad", "good"))
}
