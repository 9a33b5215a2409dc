package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobPlan is the file that a selection writes, and that --plan confirms. It has no errors and no bodies, because they
// can contain personal data.
type jobPlan struct {
	Verb   jobs.Verb `json:"verb"`
	Reason string    `json:"reason,omitempty"`
	// Consumer and Rejected are those of a jobs.RedoPlan.
	Consumer string        `json:"consumer,omitempty"`
	Rejected bool          `json:"rejected,omitempty"`
	Jobs     []jobs.Target `json:"jobs"`

	// isReviewed is not saved, because a review concerns one job that is named by its ID.
	isReviewed bool
}

// planFlags are the flags of the subcommands that make and confirm plans.
type planFlags struct {
	cmdline.OpsFlags
	Out    string `type:"path" placeholder:"FILE" help:"Where to save the plan. Defaults to a new temporary file."`
	Plan   string `type:"path" placeholder:"FILE" help:"Act on exactly the jobs in a saved plan."`
	Reason string `help:"Why you do this; required for a drop. It is kept forever, so omit personal data."`
}

// planRows is the number of jobs that the summary of a plan shows.
const planRows = 20

// maxPlanBytes limits the file of a plan. It has room for about 300,000 jobs.
const maxPlanBytes = 128 * bounded.MiB

// save writes a plan, and returns the path of its file. An empty plan is written only to --out, where it replaces any
// older plan.
func (f *planFlags) save(plan jobPlan) (path string, err error) {
	content, err := json.MarshalIndent(plan, "", " ")
	if err != nil {
		return "", fmt.Errorf("save the plan: %w", err)
	}
	if len(content) >= maxPlanBytes {
		return "", cmdline.UsageErrorf("the plan for %d jobs is larger than the limit of %d MiB; select fewer jobs",
			len(plan.Jobs), maxPlanBytes/bounded.MiB)
	}

	var file *os.File
	switch {
	case f.Out != "":
		file, err = os.OpenFile(f.Out, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	case len(plan.Jobs) > 0:
		file, err = os.CreateTemp("", "jobs-plan-*.json")
	default:
		return "", nil
	}

	if err != nil {
		return "", fmt.Errorf("save the plan: %w; choose another file with --out", err)
	}

	_, writeErr := file.Write(append(content, '\n'))
	return file.Name(), errors.Join(writeErr, file.Close())
}

// confirm applies the plan in the file that --plan names.
func (f *planFlags) confirm(env *cmdline.Env, verb jobs.Verb) error {
	content, err := textfile.ReadFile(f.Plan, maxPlanBytes)
	if err != nil {
		return fmt.Errorf("read the plan: %w", err)
	}

	var plan jobPlan
	if err := strictjson.Decode(content, &plan); errors.Is(err, io.EOF) {
		return cmdline.UsageErrorf("%s is not a plan: the file is empty", f.Plan)
	} else if err != nil {
		return cmdline.UsageErrorf("%s is not a plan: %w", f.Plan, err)
	}
	if plan.Verb != verb {
		return cmdline.UsageErrorf("%s is a plan for %q, not for %q", f.Plan, plan.Verb, verb)
	}

	plan.Reason = cmp.Or(f.Reason, plan.Reason)
	return f.apply(env, plan)
}

// printNextStep ends the summary of a saved plan.
func (p jobPlan) printNextStep(w io.Writer, path string) {
	if len(p.Jobs) == 0 {
		fmt.Fprintln(w, "The plan has no jobs. Nothing has been changed.")
		return
	}

	command := fmt.Sprintf("cqrsflow %s --plan %s", p.Verb, path)
	if p.Verb == jobs.Drop && p.Reason == "" {
		command += " --reason TEXT"
	}

	fmt.Fprintf(w, "\nThe plan has %s. Nothing has been changed. To confirm it, run\n`%s`\n",
		countOf(len(p.Jobs), "job"), command)
}

// printOmitted says how many rows a summary has left out.
func printOmitted(w io.Writer, total int, where string) {
	if total > planRows {
		fmt.Fprintf(w, "and %d more; see %s\n", total-planRows, where)
	}
}

func firstRows[T any](rows []T) []T { return rows[:min(len(rows), planRows)] }
