package cli

import (
	"fmt"
	"io"
	"reflect"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// changeFlags select the jobs of a retry or a drop in one of three ways: by IDs, by filters, or by a saved plan.
type changeFlags struct {
	planFlags
	jobFilters
	IDs []jobs.ID `arg:"" optional:"" name:"id" help:"Act on these jobs at once, without a plan."`
}

type jobsRetryCmd struct {
	changeFlags
	Reviewed bool `help:"Confirm that you have checked a single job that needs a review."`
}

func (c *jobsRetryCmd) Run(env *cmdline.Env) error {
	if c.Reviewed && len(c.IDs) != 1 {
		return cmdline.UsageErrorf("--reviewed needs the ID of a single job")
	}

	return c.change(env, jobPlan{Verb: jobs.Retry, Reason: c.Reason, isReviewed: c.Reviewed})
}

type jobsDropCmd struct{ changeFlags }

func (c *jobsDropCmd) Run(env *cmdline.Env) error {
	return c.change(env, jobPlan{Verb: jobs.Drop, Reason: c.Reason})
}

// change fills an empty plan with the selected jobs, and applies or saves it.
func (f *changeFlags) change(env *cmdline.Env, plan jobPlan) error {
	filter, err := f.filter(env)
	if err != nil {
		return err
	}

	hasIDs := len(f.IDs) > 0
	hasFilters := !reflect.ValueOf(filter).IsZero()
	hasPlan := f.Plan != ""
	switch {
	case hasIDs && !hasFilters && !hasPlan:
		return f.applyToIDs(env, plan)
	case hasFilters && !hasIDs && !hasPlan:
		return f.makePlan(env, plan, filter)
	case hasPlan && !hasIDs && !hasFilters:
		return f.confirm(env, plan.Verb)
	default:
		return cmdline.UsageErrorf("give either the IDs of jobs, or filters such as --consumer, or --plan")
	}
}

func (f *changeFlags) applyToIDs(env *cmdline.Env, plan jobPlan) error {
	for _, id := range f.IDs {
		if _, err := jobs.ParseID(string(id)); err != nil {
			return cmdline.UsageError{Err: err}
		}

		plan.Jobs = append(plan.Jobs, jobs.Target{Ref: jobs.Ref{ID: id}})
	}

	return f.apply(env, plan)
}

func (f *changeFlags) makePlan(env *cmdline.Env, plan jobPlan, filter jobs.Filter) error {
	api, err := f.Pipeline(env, string(plan.Verb))
	if err != nil {
		return err
	}

	if len(filter.States) == 0 {
		filter.States = []jobs.State{jobs.Dead}
	}

	page, err := fetchAllJobs(env, api, filter)
	if err != nil {
		return err
	}

	for _, job := range page.Items {
		plan.Jobs = append(plan.Jobs, jobs.Target{Ref: job.Ref, Subject: job.Subject})
	}

	path, err := f.save(plan)
	if err != nil {
		return err
	}

	output := struct {
		File string `json:"file,omitempty"`
		jobs.Page
	}{path, page}
	err = f.Print(env, output, func(w io.Writer) {
		f.printSelection(w, page)
		plan.printNextStep(w, path)
	})
	if plan.Verb == jobs.Drop && page.Total > 0 {
		fmt.Fprintln(env.Stderr, dropWarning)
	}

	return err
}

func (f *changeFlags) printSelection(w io.Writer, page jobs.Page) {
	if page.Total == 0 {
		if len(f.State) == 0 {
			fmt.Fprintln(w, "Without --state, only dead jobs are selected.")
		}

		return
	}

	printJobs(w, firstRows(page.Items))
	printOmitted(w, page.Total, "the plan's file")
	fmt.Fprintln(w)
	printJobGroups(w, page)
}
