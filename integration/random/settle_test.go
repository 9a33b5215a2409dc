//go:build integration || full

package random_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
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

	// The rejections of inbound topics and subscribers are dead letters.
	dead, err := r.listJobs(p, "state=dead")
	r.logFailure("jobs list", err)
	for _, job := range dead {
		if o, found := findOverdraft(job.Error); found && len(r.request(p, jobs.Drop, job)) > 0 {
			r.takeByHand(s, o)
		}
	}

	// Those of reactors are only outcomes.
	asked := time.Now()
	target := r.target()
	records, err := validate.ReadTopic(r.ctx, target, target.Topic("bank.outcomes"))
	r.logFailure("reading the outcomes", err)
	outcomes, err := parseOutcomes(records)
	r.must(err)
	for _, outcome := range outcomes {
		o, found := findOverdraft(outcome.Message)
		if found && outcome.principal == reactorPrincipal && r.waive(waiver{bank.Reactor, o.ref, asked}) {
			r.takeByHand(s, o)
		}
	}
}

// waive records a waiver, and reports whether it is the first one for its command.
func (r *run) waive(w waiver) (isFirst bool) {
	r.journal.record(func(f *facts) {
		isFirst = !slices.ContainsFunc(f.waivers, func(other waiver) bool { return other.ref == w.ref })
		f.waivers = append(f.waivers, w)
	})
	return isFirst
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
