package random_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// remedy is what the operator does if the system reports a certain problem.
type remedy struct {
	problem *regexp.Regexp
	// isJustified reports whether the steps explain the problem. If not, as after a mere failover or cut, the operator
	// does nothing, and the system must recover by itself.
	isJustified func(facts) bool
	// apply gets the submatches of the problem.
	apply func(r *run, match []string)
}

var remedies = []remedy{
	{regexp.MustCompile("unknown type"), hasRolledBack, (*run).rollForward},
	{regexp.MustCompile("projection rebuild (\\w+)` with this release"), hasRolledBack, (*run).rebuildAgain},
	{regexp.MustCompile(`projection cancel (\w+)`), hasChangedReleases, (*run).cancelRebuild},
	{regexp.MustCompile(`consumer seek \w+ --to committed`), mayHaveLostDecisions, (*run).resumeInbound},
	{regexp.MustCompile(`subscriber has handled; .*consumer seek (\w+)`), hasLostTheDatabase, (*run).resumeSubscriber},
	{regexp.MustCompile(`^(\S+) is paused`), hasPaused, (*run).endPause},
	{regexp.MustCompile("runbook/missing-keys"), mayHaveLostRestoredKeys, (*run).importKeys},
}

func hasRolledBack(f facts) bool { return f.performedAny("rollback") }

func hasChangedReleases(f facts) bool { return f.performedAny("update", "rollback") }

func hasPaused(f facts) bool { return f.performedAny("pause", "seek") || mayHaveLostDecisions(f) }

func hasLostTheDatabase(f facts) bool { return f.performedAny("lose-database") }

// mayHaveLostDecisions also covers a failover that loses what an operator has decided about a dead letter or
// a position.
func mayHaveLostDecisions(f facts) bool {
	return hasLostTheDatabase(f) || (f.performedAny("failover") && f.performedAny("drop", "retry", "seek"))
}

// mayReplayInAnotherRelease reports whether a seek can have made the other release derive a refund again. Only the
// first release copies the payer's nickname, so the commands differ, and the second counts as a correction.
func mayReplayInAnotherRelease(f facts) bool {
	return f.performedAny("seek") && hasChangedReleases(f)
}

// mayHaveLostRestoredKeys reports whether the database is lost after a restore. Kafka has no copies of restored keys.
func mayHaveLostRestoredKeys(f facts) bool { return f.databaseLost && len(f.undone) > 0 }

// operate applies each remedy that the status asks for, and handles the dead letters.
func (r *run) operate(current status) {
	f := r.journal.read()
	for _, remedy := range remedies {
		for _, problem := range current.problems {
			if match := remedy.problem.FindStringSubmatch(problem); match != nil && remedy.isJustified(f) {
				r.logf("the operator reads: %s", problem)
				remedy.apply(r, match)
				break
			}
		}
	}

	retried := map[string]bool{}
	for _, letter := range current.deadLetters {
		switch {
		case strings.Contains(letter.Reason, "personal fields of the event have been erased"):
			// A key file lacks the keys that are retained for effects, and a seek returns to events whose keys are
			// gone.
			if f.performedAny("restore", "seek") {
				r.requestDrop(r.processes[0], letter)
				return
			}
		case strings.Contains(letter.Reason, "command_id_reused") && mayReplayInAnotherRelease(f):
			// The first command has had its effect, so this drop does not excuse a missing one.
			r.postDrop(r.processes[0], letter)
			return
		case f.performedAny("defect", "update", "rollback") && !retried[letter.Consumer]:
			retried[letter.Consumer] = true
			r.requestRetry(r.processes[0], letter.Consumer)
		}
	}
}

// rollForward deploys the release that knows all recorded events.
func (r *run) rollForward([]string) { r.deploy(2, 0, 0) }

func (r *run) rebuildAgain(match []string) { r.requestRebuild(r.processes[0], match[1]) }

func (r *run) cancelRebuild(match []string) {
	r.post(r.processes[0].ops+"/projections/cancel", harness.Object{"projection": match[1]})
}

// resumeInbound also asks the topic's owner for the recent records again, because dead letters may be lost.
func (r *run) resumeInbound([]string) {
	r.move(r.processes[0], bank.Inbound, "committed", 0)
	for _, c := range r.journal.read().calls {
		if c.deposit != nil && !c.deposit.Old {
			r.produce(*c.deposit)
		}
	}
}

func (r *run) resumeSubscriber(match []string) { r.move(r.processes[0], match[1], "start", 0) }

func (r *run) endPause(match []string) {
	r.post(r.processes[0].ops+"/consumers/resume", harness.Object{"consumer": match[1]})
}

func (r *run) importKeys([]string) {
	err := r.command(r.newestRelease(), "personal-data", "import-keys", r.restored.keyFile, "--other-system")
	r.logFailure("personal-data import-keys", err)
}

func (r *run) requestRebuild(p *process, projection string) {
	r.post(p.ops+"/projections/rebuild", harness.Object{"projection": projection})
}

func (r *run) requestRetry(p *process, consumer string) {
	r.post(p.ops+"/dead-letters/retry", harness.Object{"consumer": consumer})
}

func (r *run) requestDrop(p *process, letter deadLetter) {
	r.journal.record(func(f *facts) { f.drops[letter.queue()]++ })
	r.postDrop(p, letter)
}

func (r *run) postDrop(p *process, letter deadLetter) {
	r.post(p.ops+"/dead-letters/drop", harness.Object{
		"consumer": letter.Consumer, "aggregate": letter.Aggregate, "stream": letter.Stream,
		"record": letter.Record,
	})
}

// post sends a request to an operations port, logs its result, and reports whether it has succeeded.
func (r *run) post(url string, request harness.Object) bool {
	body, err := json.Marshal(request)
	r.must(err)

	resp, err := r.askAsOperator(http.MethodPost, url, string(body))
	if err != nil {
		r.logFailure(url, err)
		return false
	}

	r.logf("%s %s: %d %s", url, body, resp.Status, strings.TrimSpace(string(resp.Body)))
	return resp.Status == http.StatusOK
}
