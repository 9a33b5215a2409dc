package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// dropWarning is printed with each drop, and with its plan. It goes to standard error, so that it also appears with
// --json.
const dropWarning = "A drop only stops further attempts. It does not prove that nothing was paid or sent: an earlier " +
	"attempt\nmay have had its effect. Ask the other system before you settle anything by hand."

// apply sends the jobs of a plan, and prints what has been done, also after a failure or an interruption.
func (f *planFlags) apply(env *cmdline.Env, plan jobPlan) error {
	if f.Out != "" {
		return cmdline.UsageErrorf("--out saves the plan of a selection; IDs and --plan act at once")
	}
	if plan.Verb == jobs.Drop && strings.TrimSpace(plan.Reason) == "" {
		return cmdline.UsageErrorf("a drop needs a reason; add --reason")
	}

	api, err := f.Pipeline(env, string(plan.Verb))
	if err != nil {
		return err
	}

	result, sendErr := plan.sendAll(env, api)
	if sendErr != nil && result.Applied+len(result.Skipped) == 0 {
		return sendErr
	}

	isComplete := len(result.Skipped) == 0
	printErr := f.PrintCheck(env, result, isComplete, func(w io.Writer) { printChange(w, plan.Verb, result) })
	if plan.Verb == jobs.Drop && result.Applied > 0 {
		fmt.Fprintln(env.Stderr, dropWarning)
	}

	return cmp.Or(sendErr, printErr)
}

// sendAll sends one batch after the other. With an error, the result covers the batches that have been answered.
func (p jobPlan) sendAll(env *cmdline.Env, api cmdline.Pipeline) (jobs.ChangeResult, error) {
	steps := cmdline.NewDisplay(env.Stderr).Steps()
	defer steps.End()

	total := jobs.ChangeResult{Skipped: []jobs.Skipped{}}
	for sent := 0; sent < len(p.Jobs); {
		if env.Ctx.Err() != nil {
			return total, fmt.Errorf("interrupted after %d of %d jobs; the others are unchanged; to continue, repeat "+
				"the command", sent, len(p.Jobs))
		}

		// An interruption lets the request finish, so that the operator learns its result.
		batch := nextBatch(p.Jobs[sent:])
		result, err := p.send(context.WithoutCancel(env.Ctx), api, batch)
		if err != nil {
			return total, explainFailedBatch(err, sent, len(p.Jobs))
		}

		total.Applied += result.Applied
		total.Skipped = append(total.Skipped, result.Skipped...)
		sent += len(batch)
		if len(batch) < len(p.Jobs) {
			p.showProgress(env, steps, sent)
		}
	}

	return total, nil
}

// showProgress prints lines if there is no terminal, as with `kubectl exec`.
func (p jobPlan) showProgress(env *cmdline.Env, steps *cmdline.Steps, sent int) {
	if cmdline.IsTerminal(env.Stderr) {
		steps.Show(string(p.Verb), int64(sent), int64(len(p.Jobs)))
	} else {
		fmt.Fprintf(env.Stderr, "%s: %d of %d\n", p.Verb, sent, len(p.Jobs))
	}
}

func explainFailedBatch(err error, sent, total int) error {
	problem, isProblem := errors.AsType[*cmdline.Refusal](err)
	if sent == 0 && isProblem && problem.Status < http.StatusInternalServerError {
		return err
	}

	return fmt.Errorf("%w\nstopped after %d of %d jobs; the last request may have changed more of them; to continue, "+
		"repeat the command", err, sent, total)
}

// nextBatch returns the jobs for one request. It keeps those of a stream together if they fit, so that an interrupted
// redo does not repeat an event without the erasure that follows it.
func nextBatch(remaining []jobs.Target) []jobs.Target {
	if len(remaining) <= jobs.MaxBatch {
		return remaining
	}

	for end := jobs.MaxBatch; end > 0; end-- {
		if remaining[end-1].Address() != remaining[end].Address() {
			return remaining[:end]
		}
	}

	return remaining[:jobs.MaxBatch]
}

func (p jobPlan) send(ctx context.Context, api cmdline.Pipeline, batch []jobs.Target) (jobs.ChangeResult, error) {
	if p.Verb == jobs.Redo {
		request := jobs.RedoRequest{Consumer: p.Consumer, Events: batch, Rejected: p.Rejected, Reason: p.Reason}
		return operatorapi.Redo.Call(ctx, api, request)
	}

	request := jobs.ChangeRequest{Reason: p.Reason, Reviewed: p.isReviewed}
	for _, target := range batch {
		request.Jobs = append(request.Jobs, target.Ref)
	}

	if p.Verb == jobs.Drop {
		return operatorapi.DropJobs.Call(ctx, api, request)
	}

	return operatorapi.RetryJobs.Call(ctx, api, request)
}

// printChange lists every skipped job, because repeating the command would give other reasons.
func printChange(w io.Writer, verb jobs.Verb, result jobs.ChangeResult) {
	if len(result.Skipped) > 0 {
		fmt.Fprintln(w, "SKIPPED\tREASON")
		for _, skipped := range result.Skipped {
			printRow(w, skipped.ID, skipped.Reason)
		}

		fmt.Fprintln(w)
	}

	effects := map[jobs.Verb]string{jobs.Retry: "will be retried", jobs.Drop: "dropped", jobs.Redo: "will be redone"}
	fmt.Fprintf(w, "%s %s; %d skipped.\n", countOf(result.Applied, "job"), effects[verb], len(result.Skipped))
}
