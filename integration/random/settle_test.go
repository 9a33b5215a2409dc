//go:build integration || full

package random_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// overdraft is a negative credit that an account has rejected.
type overdraft struct {
	ref     string
	amount  int32
	account stream
}

// overdraftPattern matches bank.OverdraftFormat. A ref begins with its tenant.
var overdraftPattern = regexp.MustCompile(`((\w+)-\S+) cannot take (\d+) from (\w+(?::\w+)?)`)

// findOverdraft reads the message of a rejection, or the reason of a dead letter.
func findOverdraft(text string) (o overdraft, found bool) {
	match := overdraftPattern.FindStringSubmatch(text)
	if match == nil {
		return overdraft{}, false
	}

	amount, _ := strconv.Atoi(match[3]) // the pattern allows only digits
	return overdraft{ref: match[1], amount: int32(amount), account: account(match[2], match[4])}, true
}

// settleRejections is an operator who does by hand what the accounts have refused to the consumers.
func (r *run) settleRejections(s step) {
	r.pause(s.lasts)
	r.awaitRestore()
	p := r.processes[s.process]
	dead, err := r.listJobs(p, "state=dead")
	r.logFailure("jobs list", err)
	for _, job := range dead {
		if o, found := r.overdraftOf(job); found && len(r.request(p, jobs.Drop, job)) > 0 {
			r.takeByHand(s, o)
		}
	}
}

// isRejectedByAccount reports whether a job is a command of the reactor that an account has rejected.
func isRejectedByAccount(job jobs.Job) bool {
	return job.Consumer == bank.Reactor && strings.HasSuffix(job.Error, "rejected with the code insufficient_funds")
}

// overdraftOf returns the rejection that has made a job fail. The job of a reactor lacks the message, so the operator
// looks up the outcome.
func (r *run) overdraftOf(job jobs.Job) (o overdraft, found bool) {
	if !isRejectedByAccount(job) {
		return findOverdraft(job.Error)
	}

	outcomes, err := r.readAccountOutcomes()
	r.logFailure("reading the outcomes", err)
	for _, outcome := range outcomes {
		o, found := findOverdraft(outcome.Message)
		if found && outcome.commandID == job.CommandID && o.account.String() == job.StreamName() {
			return o, true
		}
	}

	return overdraft{}, false
}

// takeByHand takes the amount after the customer has paid in more than enough.
func (r *run) takeByHand(s step, o overdraft) {
	r.logf("the operator settles %s by hand", o.ref)
	ref := fmt.Sprintf("%s/%d", o.ref, s.at.Milliseconds())
	r.callers.Go(func() {
		if r.adjust(s, o.account, ref+"/top-up", 3*o.amount) {
			r.adjust(s, o.account, ref+"/by-hand", -o.amount)
		}
	})
}
