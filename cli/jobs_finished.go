package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type jobsFinishedCmd struct {
	cmdline.OpsFlags
	Consumer  string        `group:"Filters" help:"Name of the subscriber."`
	Tenant    string        `group:"Filters" help:"Tenant of the stream."`
	Stream    string        `group:"Filters" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
	OlderThan time.Duration `group:"Filters" help:"Minimum time since the job finished, such as 2h."`
	NewerThan time.Duration `group:"Filters" help:"Maximum time since the job finished."`
	Limit     int           `default:"50" help:"Number of jobs on a page, at most 10000."`
	Cursor    string        `help:"Continue after the page that has printed this value."`
}

func (c *jobsFinishedCmd) Run(env *cmdline.Env) error {
	filters := jobFilters{
		Consumer:  c.Consumer,
		Tenant:    c.Tenant,
		Stream:    c.Stream,
		OlderThan: c.OlderThan,
		NewerThan: c.NewerThan,
	}
	filter, err := filters.filter(env)
	if err != nil {
		return err
	}

	api, err := c.Pipeline(env, "jobs finished")
	if err != nil {
		return err
	}

	page, err := operatorapi.ListFinishedJobs.Call(env.Ctx, api, jobs.FinishedRequest{
		Consumer: filter.Consumer, Tenant: filter.Tenant, Stream: filter.Stream,
		From: filter.From, Before: filter.Before, Limit: c.Limit, Cursor: c.Cursor,
	})
	if err != nil {
		return err
	}

	return c.Print(env, page, func(w io.Writer) {
		printFinishedJobs(w, page)
		fmt.Fprintf(w, "\n%s\n", jobs.FinishedCaveat)
		if api.IsUser {
			fmt.Fprintln(w, "This includes only the jobs that your user may see.")
		}
	})
}

func printFinishedJobs(w io.Writer, page jobs.FinishedPage) {
	if len(page.Items) == 0 {
		fmt.Fprintln(w, "no finished jobs")
		return
	}

	fmt.Fprintln(w, "FINISHED\tID\tRESULT\tSTREAM\tTYPE\tATTEMPTS\tLAST ERROR")
	for _, job := range page.Items {
		printRow(w, job.Time, job.ID, describeResult(job), job.StreamName(), job.Type, job.Attempts, job.Error)
	}

	if page.Cursor != "" {
		fmt.Fprintf(w, "\nFor earlier jobs, use --cursor=%s\n", page.Cursor)
	}
}

func describeResult(job jobs.Finished) string {
	if job.ReadAgain {
		return job.Result() + " (repetition)"
	}

	return job.Result()
}

// describeFinished is the form for `jobs show`.
func describeFinished(job jobs.Finished) string {
	text := fmt.Sprintf("%s, %s after %s", job.Time.UTC().Format(time.RFC3339), describeResult(job),
		countOf(job.Attempts, "attempt"))
	if job.Error != "" {
		text += "; last error: " + job.Error
	}

	return text
}
