package cli

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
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
	State     []string      `group:"Filters" help:"waiting, blocked, dead or dropped. A plan defaults to dead."`
	Tenant    string        `group:"Filters" help:"Tenant of the stream."`
	Stream    string        `group:"Filters" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
	Error     string        `group:"Filters" help:"A part of the error, or the whole error of a group."`
	OlderThan time.Duration `group:"Filters" help:"Minimum time in the current state, such as 2h."`
	NewerThan time.Duration `group:"Filters" help:"Maximum time in the current state."`
}

// query returns the query parameters for the filters that are set.
func (f *jobFilters) query(env *cmdline.Env) (url.Values, error) {
	query := queryOf(map[string]string{
		"consumer": f.Consumer,
		"state":    strings.Join(f.State, ","),
		"tenant":   f.Tenant,
		"error":    f.Error,
	})
	if f.Stream != "" {
		stream, err := streamName(env, f.Stream)
		if err != nil {
			return nil, err
		}

		query.Set("stream", stream)
	}

	for name, age := range map[string]time.Duration{"before": f.OlderThan, "from": f.NewerThan} {
		if age < 0 {
			return nil, cmdline.UsageErrorf("--older-than and --newer-than must not be negative")
		}
		if age > 0 {
			query.Set(name, time.Now().Add(-age).UTC().Format(time.RFC3339Nano))
		}
	}

	return query, nil
}

// queryOf leaves out the empty values, which the servers reject.
func queryOf(values map[string]string) url.Values {
	query := url.Values{}
	for name, value := range values {
		if value != "" {
			query.Set(name, value)
		}
	}

	return query
}

// streamName checks the name of a stream, and returns it as the servers write it.
func streamName(env *cmdline.Env, text string) (string, error) {
	scratch := *env // Target selects the stream's tenant for all later requests.
	_, address, err := scratch.Target(text)
	return address.String(), err
}

// fetchJobs returns one page of jobs.
func fetchJobs(ctx context.Context, api cmdline.Client, query url.Values, limit int) (page jobs.Page, err error) {
	query = maps.Clone(query)
	query.Set("limit", strconv.Itoa(limit))
	err = api.Call(ctx, http.MethodGet, "/jobs", query, nil, &page)
	return page, err
}

// fetchAllJobs returns all pages as one. It counts the jobs that it has read, because they can change between pages.
func fetchAllJobs(env *cmdline.Env, api cmdline.Client, query url.Values) (jobs.Page, error) {
	counter, err := jobs.NewPager(jobs.ListRequest{})
	if err != nil {
		return jobs.Page{}, err
	}

	steps := cmdline.NewDisplay(env.Stderr).Steps()
	defer steps.End()

	query = maps.Clone(query)
	items := []jobs.Job{}
	for {
		page, err := fetchJobs(env.Ctx, api, query, jobs.MaxLimit)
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

		query.Set("cursor", page.Cursor)
	}
}
