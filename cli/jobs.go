package cli

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

type jobsCmd struct {
	List     jobsListCmd     `cmd:"" help:"List the unfinished work of all consumers."`
	Finished jobsFinishedCmd `cmd:"" help:"List the jobs that subscribers have finished in the last seven days."`
	Show     jobsShowCmd     `cmd:"" help:"Show a job with its history and its event, command or record."`
	Retry    jobsRetryCmd    `cmd:"" help:"Attempt jobs again. With filters, only make a plan."`
	Drop     jobsDropCmd     `cmd:"" help:"Stop all further attempts at jobs. With filters, only make a plan."`
	Redo     jobsRedoCmd     `cmd:"" help:"Make or confirm a plan to repeat past events of a subscriber or a reactor."`
}

func newJobsCmd(prog *program.Program) jobsCmd {
	plan := func() planFlags { return planFlags{OpsFlags: newOperatorFlags()} }
	return jobsCmd{
		List:     jobsListCmd{OpsFlags: newOperatorFlags()},
		Finished: jobsFinishedCmd{OpsFlags: newOperatorFlags()},
		Show:     jobsShowCmd{OpsFlags: newEventReaderFlags(prog, "Operator")},
		Retry:    jobsRetryCmd{changeFlags: changeFlags{planFlags: plan()}},
		Drop:     jobsDropCmd{changeFlags{planFlags: plan()}},
		Redo:     jobsRedoCmd{planFlags: plan()},
	}
}

// jobFilters are the flags that select jobs.
type jobFilters struct {
	Consumer  string        `group:"Filters" help:"Name of the consumer."`
	State     []jobs.State  `group:"Filters" help:"waiting, blocked, dead or dropped. A plan defaults to dead."`
	Tenant    string        `group:"Filters" help:"Tenant of the stream."`
	Stream    string        `group:"Filters" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
	Error     string        `group:"Filters" help:"A part of the error, or the whole error of a group."`
	OlderThan time.Duration `group:"Filters" help:"Minimum time in the current state, such as 2h."`
	NewerThan time.Duration `group:"Filters" help:"Maximum time in the current state."`
}

// filter returns the filter that the flags describe.
func (f *jobFilters) filter(env *cmdline.Env) (filter jobs.Filter, err error) {
	filter = jobs.Filter{Consumer: f.Consumer, States: f.State, Tenant: f.Tenant, Error: f.Error}
	if len(f.State) == 0 { // --state "" must not count as a filter.
		filter.States = nil
	}

	if filter.Stream, err = streamName(env, f.Stream); err != nil {
		return filter, err
	}
	if f.OlderThan < 0 || f.NewerThan < 0 {
		return filter, cmdline.UsageErrorf("--older-than and --newer-than must not be negative")
	}

	if f.OlderThan > 0 {
		filter.Before = time.Now().Add(-f.OlderThan)
	}
	if f.NewerThan > 0 {
		filter.From = time.Now().Add(-f.NewerThan)
	}

	return filter, nil
}

// streamName checks the name of a stream, and returns it as the servers write it. No name stays empty.
func streamName(env *cmdline.Env, text string) (string, error) {
	if text == "" {
		return "", nil
	}

	scratch := *env // Target selects the stream's tenant for all later requests.
	_, address, err := scratch.Target(text)
	return address.String(), err
}

// fetchAllJobs returns all pages as one. It counts the jobs that it has read, because they can change between pages.
func fetchAllJobs(env *cmdline.Env, api cmdline.Pipeline, filter jobs.Filter) (jobs.Page, error) {
	counter, err := jobs.NewPager(jobs.ListRequest{})
	if err != nil {
		return jobs.Page{}, err
	}

	steps := cmdline.NewDisplay(env.Stderr).Steps()
	defer steps.End()

	request := jobs.ListRequest{Filter: filter, Limit: jobs.MaxLimit}
	items := []jobs.Job{}
	for {
		page, err := operatorapi.ListJobs.Call(env.Ctx, api, request)
		if err != nil {
			return jobs.Page{}, err
		}

		items = append(items, page.Items...)
		for _, job := range page.Items {
			counter.Add(job)
		}

		if page.Total > jobs.MaxLimit {
			steps.Show("listing", int64(len(items)), int64(max(page.Total, len(items))))
		}
		if page.Cursor == "" {
			return jobs.Page{Items: items, Total: len(items), Groups: counter.Page().Groups}, nil
		}

		request.Cursor = page.Cursor
	}
}
