package cli

import (
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type jobsListCmd struct {
	cmdline.OpsFlags
	jobFilters
	Group  bool   `help:"Count the jobs by consumer, state and error."`
	Limit  int    `default:"50" help:"Number of jobs on a page, at most 10000."`
	Cursor string `help:"Continue after the page that has printed this value."`
	All    bool   `help:"List all pages."`
}

func (c *jobsListCmd) Run(env *cmdline.Env) error {
	if c.Cursor != "" && (c.All || c.Group) {
		return cmdline.UsageErrorf("--cursor cannot be combined with --all or --group")
	}

	filter, err := c.filter(env)
	if err != nil {
		return err
	}

	api, err := c.Pipeline(env, "jobs list")
	if err != nil {
		return err
	}

	page, err := c.fetch(env, api, filter)
	if err != nil {
		return err
	}

	var dropped jobs.Page
	if len(filter.States) == 0 && !c.JSON {
		filter.States = []jobs.State{jobs.Dropped}
		dropped, err = operatorapi.ListJobs.Call(env.Ctx, api, jobs.ListRequest{Filter: filter, Limit: 1})
		if err != nil {
			return err
		}
	}

	return c.Print(env, page, func(w io.Writer) {
		c.printPage(w, page)
		if dropped.Total > 0 {
			fmt.Fprintf(w, "Not included: %s; see --state dropped.\n", countOf(dropped.Total, "dropped job"))
		}
		if api.IsUser {
			fmt.Fprintln(w, "This includes only the jobs that your user may see.")
		}
	})
}

func (c *jobsListCmd) fetch(env *cmdline.Env, api cmdline.Pipeline, filter jobs.Filter) (jobs.Page, error) {
	if len(filter.States) == 0 {
		filter.States = []jobs.State{jobs.Waiting, jobs.Blocked, jobs.Dead}
	}
	if c.All {
		return fetchAllJobs(env, api, filter)
	}

	return operatorapi.ListJobs.Call(env.Ctx, api, jobs.ListRequest{Filter: filter, Limit: c.Limit, Cursor: c.Cursor})
}

func (c *jobsListCmd) printPage(w io.Writer, page jobs.Page) {
	switch {
	case page.Total == 0:
		fmt.Fprintln(w, "no jobs")
	case c.Group:
		printJobGroups(w, page)
		fmt.Fprintf(w, "\n%s in total.\n", countOf(page.Total, "job"))
	default:
		printJobs(w, page.Items)
		fmt.Fprintf(w, "\n%d of %s.\n", len(page.Items), countOf(page.Total, "job"))
		if page.Cursor != "" {
			fmt.Fprintf(w, "For the others, use --group, --all or --cursor=%s\n", page.Cursor)
		}
	}
}

func printJobs(w io.Writer, listed []jobs.Job) {
	fmt.Fprintln(w, "ID\tSTATE\tSTREAM OR RECORD\tTYPE\tFAILURES\tSINCE\tERROR")
	for _, job := range listed {
		remark := job.Error
		if job.Drop != nil {
			remark = describeAction(*job.Drop)
		}

		printRow(w, job.ID, describeJobState(job), describeSubject(job), job.Type, job.Attempts, job.Since, remark)
	}
}

func printJobGroups(w io.Writer, page jobs.Page) {
	fmt.Fprintln(w, "JOBS\tCONSUMER\tSTATE\tOLDEST\tERROR")
	others := page.Total
	for _, group := range page.Groups {
		printRow(w, group.Count, group.Consumer, group.State, group.Oldest, group.Error)
		others -= group.Count
	}

	if others > 0 {
		fmt.Fprintf(w, "and %s in smaller groups\n", countOf(others, "job"))
	}
}

func describeJobState(job jobs.Job) string {
	switch {
	case job.State == jobs.Waiting && job.Paused:
		return "waiting (paused)"
	case job.State == jobs.Dead && job.NeedsReview:
		return "dead (needs review)"
	default:
		return string(job.State)
	}
}

// describeSubject returns the stream of a job, and the position and the key of a foreign record.
func describeSubject(job jobs.Job) string {
	if job.Source != jobs.SourceRecords {
		return job.StreamName()
	}

	text := fmt.Sprintf("record %d@%d", job.Partition, job.Offset)
	if job.Key != "" {
		text += `, key "` + job.Key + `"`
	}
	if job.Stream != "" {
		text += ", for " + job.StreamName()
	}

	return text
}

func describeAction(action jobs.Action) string {
	if action.Reason == "" {
		return action.String()
	}

	return action.String() + ": " + action.Reason
}
