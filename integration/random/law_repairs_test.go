//go:build integration || full

package random_test

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// attempt is a call of a subscriber, or a command of a reactor or an inbound topic.
type attempt struct {
	// work is the result of workOf for the job.
	work string
	at   time.Time
}

// workOf returns the text by which the attempts at a job are recognized.
func workOf(job jobs.Job) string {
	if job.CommandID != "" {
		return job.StreamName() + " " + job.CommandID
	}

	return job.Consumer + " " + job.Input
}

func (r *run) checkRepairs(f facts) error {
	calls, callsErr := r.readCalls()
	commands, commandsErr := r.readSentCommands()
	dropped, listErr := r.listJobs(r.processes[0], "state=dropped")
	if err := errors.Join(callsErr, commandsErr, listErr); err != nil {
		return err
	}

	if f.mayDelayCommands() {
		commands = nil
	}

	return errors.Join(
		checkSingleWinners(f),
		checkDropsAreFinal(f, slices.Concat(calls, commands)),
		checkDropsAreListed(f, dropped),
		checkDropsWereReported(f, dropped))
}

// checkSingleWinners requires that at most one operator is told of a success for each revision of a job.
func checkSingleWinners(f facts) error {
	winners := map[jobs.Ref]jobs.Verb{}
	for _, r := range f.repairs {
		if r.answer != applied || r.job.Revision == "" || !f.stands(r.answered) {
			continue
		}
		if first, exists := winners[r.job.Ref]; exists {
			return lawRepairs.violated("both `%s` and `%s` have applied to %v", first, r.verb, r.job.Ref)
		}

		winners[r.job.Ref] = r.verb
	}

	return nil
}

// checkRaceHasWinner requires that not all requests for a dead job have lost, unless another step may have changed it.
func checkRaceHasWinner(f facts, planned []jobs.Job) error {
	if f.performedAny("restore", "failover", "lose-database", "seek") {
		return nil
	}

	for _, job := range planned {
		mayHaveWon := func(r repair) bool { return r.job.ID == job.ID && r.answer != skipped }
		if !slices.ContainsFunc(f.repairs, mayHaveWon) {
			return lawRepairs.violated("neither the drop nor the retry has applied to %v", job.Ref)
		}
	}

	return nil
}

// checkDropsAreFinal requires that no job is attempted after an operator was told of its drop. Neither a failover nor
// a loss of the database is an excuse, but only the restore of an earlier backup.
func checkDropsAreFinal(f facts, attempts []attempt) error {
	latest := map[string]time.Time{}
	for _, a := range attempts {
		latest[a.work] = later(latest[a.work], a.at)
	}

	for _, r := range f.repairs {
		if at := latest[workOf(r.job)]; f.isBindingDrop(r) && at.After(r.answered) {
			return lawRepairs.violated("%s (%s) was attempted %v after its drop",
				r.job.ID, workOf(r.job), at.Sub(r.answered))
		}
	}

	return nil
}

// checkDropsAreListed requires that the drops of subscribers and inbound topics stay in the list. A lost drop would
// otherwise be noticed only if its input happens to be read again.
func checkDropsAreListed(f facts, dropped []jobs.Job) error {
	queued := []string{bank.Subscriber, bank.Webhooks, bank.Contacts, bank.Inbound}
	for _, r := range f.repairs {
		isListed := slices.ContainsFunc(dropped, func(job jobs.Job) bool { return job.ID == r.job.ID })
		if f.isBindingDrop(r) && slices.Contains(queued, r.job.Consumer) && !isListed {
			return lawRepairs.violated("%s is no longer listed as dropped", r.job.ID)
		}
	}

	return nil
}

func (f facts) isBindingDrop(r repair) bool {
	return r.verb == jobs.Drop && r.answer == applied && f.stands(r.answered) && !isForged(r.job)
}

// checkDropsWereReported requires that no job is dropped although all its drops were said to have lost.
func checkDropsWereReported(f facts, dropped []jobs.Job) error {
	for _, job := range dropped {
		if !slices.ContainsFunc(f.repairs, func(r repair) bool { return r.job.ID == job.ID && r.mayHaveDropped() }) {
			return lawRepairs.violated("%s is dropped, but no operator was told so", job.ID)
		}
	}

	return nil
}

// readCalls returns the calls of the subscribers.
func (r *run) readCalls() (attempts []attempt, err error) {
	text, err := os.ReadFile(bank.CallsFile(r.defectsDir))
	if err != nil {
		return nil, err
	}

	for line := range strings.Lines(string(text)) {
		began, work, _ := strings.Cut(strings.TrimSpace(line), " ")
		at, err := time.Parse(time.RFC3339Nano, began)
		if err != nil {
			return nil, err
		}

		attempts = append(attempts, attempt{work, at})
	}

	return attempts, nil
}

// readSentCommands returns the genuine commands to the accounts.
func (r *run) readSentCommands() (attempts []attempt, err error) {
	target := r.target()
	records, err := validate.ReadTopic(r.ctx, target, target.Topic("bank.commands"))
	for _, record := range records {
		if id := record.Headers["ce_id"]; id != "" && record.Headers[forgedHeader] == "" {
			attempts = append(attempts, attempt{streamOf(record).String() + " " + id, record.Timestamp})
		}
	}

	return attempts, err
}

func TestTheLawOfRepairsCanFail(t *testing.T) {
	now := time.Now()
	job := jobs.Job{Ref: jobs.Ref{ID: "webhooks:a", Revision: "1"}}
	race := func(drop, retry answer) facts {
		return facts{
			repairs:   []repair{{jobs.Drop, job, drop, now}, {jobs.Retry, job, retry, now}},
			performed: map[string]bool{},
		}
	}

	t.Run("two winners", func(t *testing.T) {
		assertVerdict(t, "", checkSingleWinners(race(applied, skipped)))
		assertVerdict(t, "both", checkSingleWinners(race(applied, applied)))
	})

	t.Run("no winner", func(t *testing.T) {
		assertVerdict(t, "", checkRaceHasWinner(race(unanswered, skipped), []jobs.Job{job}))
		assertVerdict(t, "neither", checkRaceHasWinner(race(skipped, skipped), []jobs.Job{job}))
	})

	t.Run("a lost drop with an effect", func(t *testing.T) {
		assertVerdict(t, "", checkDropsWereReported(race(applied, skipped), []jobs.Job{job}))
		assertVerdict(t, "is dropped", checkDropsWereReported(race(skipped, applied), []jobs.Job{job}))
	})

	t.Run("an attempt after a drop and a failover", func(t *testing.T) {
		f := race(applied, skipped)
		f.performed["failover"] = true
		assertVerdict(t, "", checkDropsAreFinal(f, []attempt{{workOf(job), now.Add(-time.Second)}}))
		assertVerdict(t, "after its drop", checkDropsAreFinal(f, []attempt{{workOf(job), now.Add(time.Second)}}))
	})
}
