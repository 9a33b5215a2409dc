package admin

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// These methods serve read models. The jobs of a subscriber are in Admin.Queue.

// EachJob implements JobSource. It first applies the recorded drops that PostgreSQL lacks, as it can after a failover.
func (s *Versioned) EachJob(ctx context.Context, _ jobs.Filter, visit func(jobs.Job)) error {
	ledger, err := s.admin.ledger(ctx)
	if err != nil {
		return err
	}
	if !ledger.HasDrops() {
		return s.admin.Store.EachJob(ctx, s.Name(), visit)
	}

	all, err := s.readJobs(ctx)
	if err != nil {
		return err
	}

	if lost := leadingJobs(all, func(id jobs.ID) bool { return ledger.DropOf(id) != nil }); len(lost) > 0 {
		if err := s.ChangeJobs(ctx, jobs.Drop, lost); err != nil {
			return err
		}

		return s.admin.Store.EachJob(ctx, s.Name(), visit)
	}

	for _, job := range all {
		visit(job)
	}

	return nil
}

func (s *Versioned) readJobs(ctx context.Context) (all []jobs.Job, err error) {
	err = s.admin.Store.EachJob(ctx, s.Name(), func(job jobs.Job) { all = append(all, job) })
	return all, err
}

// leadingJobs returns the selected unfinished jobs that do not follow an unselected event of their stream. Only these
// can be dropped, because the runner permits a gap only before the next event that it applies.
func leadingJobs(all []jobs.Job, isSelected func(jobs.ID) bool) (leading []jobs.Job) {
	type stream struct {
		version int
		log     string
		key     event.StreamKey
	}
	streamOf := func(job jobs.Job) stream { return stream{job.Version, job.Log, job.Stream} }

	firstKept := map[stream]int64{}
	for _, job := range all {
		first, hasKept := firstKept[streamOf(job)]
		switch {
		case job.State == jobs.Dropped:
		case isSelected(job.ID):
			leading = append(leading, job)
		case job.Source == jobs.SourceEvents && (!hasKept || job.Offset < first):
			firstKept[streamOf(job)] = job.Offset
		}
	}

	return slices.DeleteFunc(leading, func(job jobs.Job) bool {
		first, hasKept := firstKept[streamOf(job)]
		return job.Source == jobs.SourceEvents && hasKept && first < job.Offset
	})
}

// CheckJobs implements JobSource.
func (s *Versioned) CheckJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) (map[jobs.ID]string, error) {
	refusals := map[jobs.ID]string{}
	if verb == jobs.Drop {
		if err := s.refuseErasures(ctx, selected, refusals); err != nil {
			return nil, err
		}

		return refusals, s.refuseGaps(ctx, selected, refusals)
	}

	for _, job := range selected {
		if job.State == jobs.Waiting {
			refusals[job.ID] = "it is already due"
		}
	}

	return refusals, nil
}

// refuseErasures reads the events from the log, because their dead letters lack their types.
func (s *Versioned) refuseErasures(ctx context.Context, selected []jobs.Job, refusals map[jobs.ID]string) error {
	ids := map[event.Position][]jobs.ID{} // Each version has its own job.
	for _, job := range selected {
		if job.Source == jobs.SourceEvents {
			at := positionOf(job.Subject)
			ids[at] = append(ids[at], job.ID)
		}
	}

	events, err := s.admin.readEvents(ctx, slices.Collect(maps.Keys(ids)))
	for at, e := range events {
		if e.Type == personal.ForgottenType {
			for _, id := range ids[at] {
				refusals[id] = jobs.ErasureRefusal
			}
		}
	}

	return err
}

// refuseGaps adds the jobs that follow an event which is not dropped.
func (s *Versioned) refuseGaps(ctx context.Context, selected []jobs.Job, refusals map[jobs.ID]string) error {
	if !slices.ContainsFunc(selected, func(job jobs.Job) bool { return job.State != jobs.Dead }) {
		return nil
	}

	all, err := s.readJobs(ctx)
	if err != nil {
		return err
	}

	remaining := map[jobs.ID]bool{}
	for _, job := range selected {
		if refusals[job.ID] == "" {
			remaining[job.ID] = true
		}
	}

	for _, job := range leadingJobs(all, func(id jobs.ID) bool { return remaining[id] }) {
		delete(remaining, job.ID)
	}

	for id := range remaining {
		refusals[id] = "a read model drops only the first events of a stream; retry or drop the earlier jobs first"
	}

	return nil
}

// ChangeJobs implements JobSource.
func (s *Versioned) ChangeJobs(ctx context.Context, verb jobs.Verb, selected []jobs.Job) error {
	return s.admin.Store.ChangeJobs(ctx, verb, selected)
}

// dropCheckInterval is how long a stream of a read model can stay blocked by a job whose drop PostgreSQL has lost.
const dropCheckInterval = 15 * time.Second

// KeepDrops applies the drops that PostgreSQL has lost to the read models that this process runs, without waiting for
// an operator to list their jobs. It returns nil when ctx ends.
func (a *Admin) KeepDrops(ctx context.Context) error {
	for backoff.Sleep(ctx, dropCheckInterval) == nil {
		for _, stored := range a.Versioned() {
			if err := stored.keepDrops(ctx); err != nil && ctx.Err() == nil {
				a.Log.Warn("cannot look for lost drops; trying again", "consumer", stored.Name(), "error", err)
			}
		}
	}

	return nil
}

func (s *Versioned) keepDrops(ctx context.Context) error {
	if !s.kind.IsReadModel() || s.Report().DeadLetters == 0 {
		return nil
	}

	if ledger, err := s.admin.ledger(ctx); err != nil || !ledger.HasDrops() {
		return err
	}

	return s.EachJob(ctx, jobs.Filter{}, func(jobs.Job) {})
}
