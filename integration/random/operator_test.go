//go:build integration || full

package random_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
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
	{asksForMigrate, mayNeedMigrate, (*run).migrateAgain},
	{regexp.MustCompile(`projection cancel (\w+)`), mayHaveAbandonedVersions, (*run).cancelRebuild},
	{regexp.MustCompile(`consumer seek \w+ --to committed`), mayHaveLostPositions, (*run).resumeInbound},
	{regexp.MustCompile(`subscriber has handled; .*consumer seek (\w+)`), hasLostTheDatabase, (*run).resumeSubscriber},
	{regexp.MustCompile(`^(\S+) is paused`), hasPaused, (*run).endPause},
	{regexp.MustCompile("runbook/missing-keys"), mayHaveLostRestoredKeys, (*run).importKeys},
}

func hasRolledBack(f facts) bool { return f.performedAny("rollback") }

var asksForMigrate = regexp.MustCompile("cqrsflow migrate")

// mayNeedMigrate reports whether the database may have lost what a deployment has done, or whether an operator has
// requested a version of the release that was being replaced. Nothing else may undo a deployment.
func mayNeedMigrate(f facts) bool {
	return f.performedAny("failover", "lose-database", rebuildByOldRelease)
}

func mayHaveAbandonedVersions(f facts) bool {
	return f.performedAny(abandonedMigration) || mayNeedMigrate(f)
}

func hasPaused(f facts) bool {
	return f.performedAny("pause", "seek", "restore") || mayHaveLostPositions(f)
}

func hasLostTheDatabase(f facts) bool { return f.performedAny("lose-database") }

// mayHaveLostPositions also covers a failover that loses a seek.
func mayHaveLostPositions(f facts) bool {
	return hasLostTheDatabase(f) || (f.performedAny("failover") && f.performedAny("seek"))
}

// mayHaveLostRestoredKeys reports whether the database is lost after a restore. Kafka has no copies of restored keys.
func mayHaveLostRestoredKeys(f facts) bool { return f.databaseLost && len(f.undone) > 0 }

// mayRetry reports whether the steps explain a dead job. A restore replaces the error, which a retry shows again.
func mayRetry(f facts, job jobs.Job) bool {
	isRestored := strings.Contains(job.Error, "at the time of the backup")
	return isRestored || strings.Contains(job.Error, bank.Disputed) || f.performedAny("defect", "update", "rollback")
}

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

	r.dropForgeries(f, current)
	byVerb := map[jobs.Verb][]jobs.Job{jobs.Retry: r.failedCommands(f)}
	for _, job := range current.dead {
		if verb, isJustified := r.verbFor(f, job); isJustified {
			byVerb[verb] = append(byVerb[verb], job)
		}
	}

	for verb, selected := range byVerb {
		r.request(r.processes[0], verb, selected...)
	}
}

// failedCommands returns the commands that the reactor would send again by itself, but only after a pause.
func (r *run) failedCommands(f facts) []jobs.Job {
	waiting, _ := r.listJobs(r.processes[0], "state=waiting&consumer="+bank.Reactor) // the status has such an error
	return slices.DeleteFunc(waiting, func(job jobs.Job) bool {
		return job.Source != jobs.SourceCommands || !mayRetry(f, job)
	})
}

// verbFor returns how the operator repairs a dead job, and whether the steps explain that job.
func (r *run) verbFor(f facts, job jobs.Job) (verb jobs.Verb, isJustified bool) {
	_, isOverdraft := findOverdraft(job.Error)
	switch {
	case isForged(job):
		return "", false
	case isLateDuplicate(job):
		return jobs.Drop, r.hasShortWindow || f.performedAny("restore")
	case job.NeedsReview: // The record has the command of a dropped record.
		isEarlierDrop := func(r repair) bool { return r.mayHaveDropped() && queueOf(r.job) == queueOf(job) }
		return jobs.Drop, slices.ContainsFunc(f.repairs, isEarlierDrop)
	case isOverdraft || isRejectedByAccount(job):
		return jobs.Drop, true
	case strings.Contains(job.Error, "personal fields of the event have been erased"):
		// A key file lacks the keys that are retained for effects, a redo returns to events whose keys are gone, and
		// the operator's seek after a loss can record events whose data is erased at once.
		return jobs.Drop, f.performedAny("restore", "seek", "lose-database")
	}

	return jobs.Retry, mayRetry(f, job)
}

// dropForgeries drops the dead letters that attackers have caused, once nothing else is left. No erasure may have to
// wait for that.
func (r *run) dropForgeries(f facts, current status) {
	isGenuine := func(job jobs.Job) bool { return !isForged(job) }
	hasOtherWork := len(current.problems) > 0 || slices.ContainsFunc(current.dead, isGenuine)
	if hasOtherWork || len(current.dead) == 0 || !f.performedAny("forge") {
		r.forgeriesLeftAt = time.Time{}
		return
	}

	r.forgeriesLeftAt = cmp.Or(r.forgeriesLeftAt, time.Now())
	if f.openErasures > 0 {
		r.abort(checkErasuresAdvance(f, r.forgeriesLeftAt))
		return
	}

	r.request(r.processes[0], jobs.Drop, current.dead...)
}

// rollForward deploys the release that knows all recorded events.
func (r *run) rollForward([]string) {
	r.operating.Lock()
	defer r.operating.Unlock()
	if d := r.deployed(); d.release.build < d.newest.build {
		r.redeploy(d.newest)
	}
}

func (r *run) migrateAgain([]string) { r.migrate(r.deployed().release) }

func (r *run) cancelRebuild(match []string) {
	r.change(r.processes[0], match[1], "cancel-rebuild")
}

// resumeInbound also asks the topic's owner for the recent records again, because dead letters may be lost.
func (r *run) resumeInbound([]string) {
	r.move(r.processes[0], bank.Inbound, "committed", false)
	r.journal.record(func(f *facts) { f.hasResentDeposits = true })
	for _, c := range r.journal.read().calls {
		if c.deposit != nil && !c.deposit.Old {
			r.produce(*c.deposit)
		}
	}
}

func (r *run) resumeSubscriber(match []string) { r.move(r.processes[0], match[1], "start", false) }

func (r *run) endPause(match []string) {
	r.change(r.processes[0], match[1], "resume?yes=true")
}

func (r *run) importKeys([]string) {
	err := r.command(r.newestRelease(), "personal-data", "import-keys", r.restored.keyFile, "--other-system")
	r.logFailure("personal-data import-keys", err)
}

// pipeline returns the URL of a path of the API for operators, on the operations port of the process.
func (p *process) pipeline(path string) string { return p.ops + "/v1/pipeline" + path }

// change requests a verb for a consumer, logs the result, and reports whether it has succeeded. The verb may be
// followed by a query.
func (r *run) change(p *process, consumer, verb string) bool {
	resp, _ := r.postForResponse(p.pipeline("/"+consumer+"/"+verb), nil) // the error has been logged
	return resp.Status == http.StatusOK
}

// postFor is like postForResponse, but decodes a successful response, and reports whether there was one.
func (r *run) postFor(url string, request harness.Object, into any) bool {
	resp, _ := r.postForResponse(url, request) // the error has been logged
	if resp.Status != http.StatusOK {
		return false
	}

	r.must(json.Unmarshal(resp.Body, into))
	return true
}

// postForResponse sends a request to an operations port, and logs its result.
func (r *run) postForResponse(url string, request harness.Object) (harness.Response, error) {
	body, err := json.Marshal(request)
	r.must(err)

	resp, err := r.askAsOperator(http.MethodPost, url, string(body))
	if err != nil {
		r.logFailure(url, err)
		return harness.Response{}, err
	}

	r.logf("%s %.1000s: %d %.1000s", url, body, resp.Status, strings.TrimSpace(string(resp.Body)))
	return resp, nil
}
