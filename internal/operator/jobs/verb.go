package jobs

import (
	"fmt"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Verb is what an operator has asked for. Besides the constants, it can be the name of any subcommand, such as
// "projection rebuild".
type Verb string

// The verbs that the Ledger interprets.
const (
	Retry  Verb = "jobs retry"
	Drop   Verb = "jobs drop"
	Redo   Verb = "jobs redo"
	Resume Verb = "consumer resume"
)

// MaxBatch is the largest number of jobs in one request. Clients divide a plan, and show their progress.
const MaxBatch = 1000

// ChangeRequest asks to retry or drop jobs.
type ChangeRequest struct {
	Jobs   []Ref  `json:"jobs" doc:"At most 1,000. A job without a revision is taken as it is now." nullable:"false"`
	Reason string `json:"reason,omitempty" doc:"Required for a drop. It is kept forever, so omit personal data."`
	// Reviewed is a field of its own, because the last batch of a plan can also have a single job.
	Reviewed bool `json:"reviewed,omitempty" doc:"Confirms the retry of a single job that has needsReview."`
	// IsVisible is Filter.IsVisible.
	IsVisible func(Subject) bool `json:"-"`
}

// ChangeResult tells what a verb has done with each job.
type ChangeResult struct {
	Applied int       `json:"applied" doc:"Number of jobs to which the verb has applied."`
	Skipped []Skipped `json:"skipped" doc:"All other jobs of the request." nullable:"false"`
}

// Skipped is a job to which a verb does not apply.
type Skipped struct {
	ID     ID     `json:"id"`
	Reason string `json:"reason"`
}

// Intent is a retry or a drop of one job, with its circumstances.
type Intent struct {
	Verb Verb
	// Revision is the revision that the operator has seen, or "".
	Revision   string
	IsReviewed bool
	// IsStopped is true if the consumer is paused, and none of its calls is running.
	IsStopped bool
}

// ErasureRefusal is the reason why a Forgotten event is not dropped.
const ErasureRefusal = "an erasure cannot be dropped, because the data would remain; fix the cause, and retry it"

// Refusal returns the reason why the intent must not be recorded for a job, or "".
func (i Intent) Refusal(job Job) string {
	switch {
	case job.State == Dropped && job.Drop != nil:
		return "it has been dropped: " + job.Drop.String()
	case job.State == Dropped:
		return "it has been dropped"
	case i.Revision != "" && i.Revision != job.Revision:
		return fmt.Sprintf("it has changed since it was listed, and is %s now", job.State)
	case i.Verb == Retry && job.State == Blocked:
		return "an earlier job of its stream is dead; retry or drop that job"
	case i.Verb == Retry && job.NeedsReview && !i.IsReviewed:
		return "it needs a review; read its error, and retry it alone with --reviewed"
	case i.Verb == Drop && job.Type == personal.ForgottenType:
		return ErasureRefusal
	case i.Verb == Drop && job.State != Dead && !i.IsStopped:
		return fmt.Sprintf("it is %s, so it can be attempted at any time; run `consumer pause %s` first, and let that "+
			"finish", job.State, job.Consumer)
	}

	return ""
}
