//go:build integration || full

package random_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// answer is what an operator was told about one job of a request.
type answer int

const (
	// unanswered means that the verb may have applied.
	unanswered answer = iota
	applied
	skipped
)

// repair is a request to retry or drop one job.
type repair struct {
	verb jobs.Verb
	// job is the job as it was listed. Its revision is empty in a request by ID.
	job      jobs.Job
	answer   answer
	answered time.Time
}

func (r repair) mayHaveDropped() bool { return r.verb == jobs.Drop && r.answer != skipped }

// retryJobs retries one dead job by its ID, or those of a consumer by a plan, which it repeats.
func (r *run) retryJobs(s step) { r.repairSome(s, jobs.Retry, r.awaitJobs(s, "state=dead", 1)) }

// dropJobs is like retryJobs. It also drops a job that waits for its retry.
func (r *run) dropJobs(s step) {
	r.repairSome(s, jobs.Drop, r.awaitJobs(s, "state=dead", 1))
	r.dropWaitingJob(s)
}

func (r *run) repairSome(s step, verb jobs.Verb, dead []jobs.Job) {
	if len(dead) == 0 {
		return
	}

	chosen := dead[s.choice%len(dead)]
	planned := slices.DeleteFunc(dead, func(job jobs.Job) bool { return job.Consumer != chosen.Consumer })
	switch s.account {
	case 0:
		r.request(r.processes[s.process], verb, byID(chosen))
	case 1:
		for _, p := range r.processes {
			r.request(p, verb, planned...)
			r.pause(time.Second) // A retried job can die again, and the plan must not touch it then.
		}
	default:
		r.race(s, planned)
	}
}

func byID(job jobs.Job) jobs.Job {
	job.Revision = ""
	return job
}

// dropWaitingJob drops a job of a paused consumer, while another operator ends the pause.
func (r *run) dropWaitingJob(s step) {
	p := r.processes[s.process]
	waiting, _ := r.listJobs(p, "state=waiting") // a fault can prevent the step
	waiting = slices.DeleteFunc(waiting, func(job jobs.Job) bool { return job.Attempts == 0 })
	if len(waiting) == 0 {
		return
	}

	r.journal.record(func(f *facts) { f.performed["pause"] = true })
	chosen := waiting[s.choice%len(waiting)]
	r.change(p, chosen.Consumer, "pause")
	r.pause(s.lasts / 2)
	r.atOnce(s,
		func(p *process) { r.request(p, jobs.Drop, chosen) },
		func(p *process) { r.change(p, chosen.Consumer, "resume") })
}

// dispute causes dead jobs whose next attempts would succeed. One is dropped, and two operators disagree about the
// others.
func (r *run) dispute(s step) {
	for i, id := range accounts {
		r.callers.Go(func() { r.adjust(s, account(s.tenantName(), id), fmt.Sprint(s.ref(), "/", i, bank.Disputed), 1) })
	}

	dead := r.awaitJobs(s, "state=dead&consumer="+bank.Webhooks, len(accounts))
	if len(dead) > 1 {
		r.request(r.processes[s.process], jobs.Drop, byID(dead[0]))
		r.race(s, dead[1:])
	}
}

// race lets two operators drop and retry the same plan at the same time. Both then repeat their requests.
func (r *run) race(s step, planned []jobs.Job) {
	for range 2 {
		r.atOnce(s,
			func(p *process) { r.request(p, jobs.Drop, planned...) },
			func(p *process) { r.request(p, jobs.Retry, planned...) })
		r.abort(checkRaceHasWinner(r.journal.read(), planned))
	}
}

// atOnce sends two requests to different processes. One of them begins up to 30 ms later, so that either can win.
func (r *run) atOnce(s step, first, second func(*process)) {
	if s.process == 1 {
		first, second = second, first
	}

	var requests sync.WaitGroup
	defer requests.Wait()
	requests.Go(func() { first(r.processes[s.process]) })
	r.pause(time.Duration(s.choice) * time.Millisecond / 2)
	second(r.processes[(s.process+1)%processCount])
}

// awaitJobs waits a few seconds for a number of jobs, and returns those that exist then.
func (r *run) awaitJobs(s step, filter string, count int) (found []jobs.Job) {
	until := time.Now().Add(s.lasts)
	for len(found) < count && time.Now().Before(until) && r.pause(time.Second) {
		var err error
		found, err = r.listJobs(r.processes[s.process], filter)
		r.logFailure("jobs list", err)
	}

	return found
}

// listJobs returns at most as many jobs as one request can change.
func (r *run) listJobs(p *process, filter string) ([]jobs.Job, error) {
	var page jobs.Page
	err := r.get(p.pipeline(fmt.Sprintf("/jobs?limit=%d&%s", jobs.MaxBatch, filter)), &page)
	return page.Items, err
}

// request retries or drops jobs, and writes the answers to the journal. It returns the jobs to which the verb has
// applied.
func (r *run) request(p *process, verb jobs.Verb, selected ...jobs.Job) (changed []jobs.Job) {
	if len(selected) == 0 {
		return nil
	}

	var first int
	var refs []jobs.Ref
	r.journal.record(func(f *facts) {
		first = len(f.repairs)
		for _, job := range selected {
			f.repairs = append(f.repairs, repair{verb: verb, job: job})
			refs = append(refs, job.Ref)
		}
	})

	var result jobs.ChangeResult
	if !r.postFor(p.pipeline(pathOf(verb)), harness.Object{"jobs": refs, "reason": "a random choice"}, &result) {
		return nil
	}

	for i, job := range selected {
		got := repair{verb: verb, job: job, answer: skipped, answered: time.Now()}
		if !slices.ContainsFunc(result.Skipped, func(s jobs.Skipped) bool { return s.ID == job.ID }) {
			got.answer = applied
			changed = append(changed, job)
		}

		r.journal.record(func(f *facts) { f.repairs[first+i] = got })
		if !got.mayHaveDropped() {
			continue
		}

		if o, found := r.overdraftOf(job); found {
			waived := waiver{job.Consumer, o.ref, got.answered}
			r.journal.record(func(f *facts) { f.waivers = append(f.waivers, waived) })
		}
	}

	return changed
}

// pathOf returns, for example, "/jobs/drop".
func pathOf(verb jobs.Verb) string { return "/" + strings.ReplaceAll(string(verb), " ", "/") }

// redo repeats the events of a consumer since a time. Two operators confirm the same plan at once.
func (r *run) redo(s step, consumer string, since time.Time) {
	rejected := repeatsRejected(s)
	asked := time.Now()
	var planned jobs.RedoPlan
	selection := harness.Object{"consumer": consumer, "from": cmp.Or(since, time.Unix(1, 0)), "rejected": rejected}
	if !r.postFor(r.processes[s.process].pipeline("/jobs/plan-redo"), selection, &planned) || len(planned.Events) == 0 {
		return
	}

	r.abort(r.checkSeek(consumer, since, seekPlan{Repeats: len(planned.Events), asked: asked}))

	var repeated atomic.Int64
	confirm := func(p *process) {
		for events := range slices.Chunk(planned.Events, jobs.MaxBatch) {
			var result jobs.ChangeResult
			request := harness.Object{"consumer": consumer, "events": events, "rejected": rejected}
			r.postFor(p.pipeline(pathOf(jobs.Redo)), request, &result)
			repeated.Add(int64(result.Applied))
		}
	}
	r.atOnce(s, confirm, confirm)
	if count := int(repeated.Load()); count > len(planned.Events) && !anyEndsAfter(r.journal.read().undone, asked) {
		r.abort(lawRepairs.violated("a redo of %d events of %s has repeated %d", len(planned.Events), consumer, count))
	}
}
