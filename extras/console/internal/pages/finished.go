package pages

import (
	"errors"
	"net/url"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// finishedData is the data of the page of finished jobs.
type finishedData struct {
	jobs.FinishedPage
	// Filter contains the page's filters that are not empty.
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
}

// Link returns the address of a page with the same filter. pairs are the names and values of further parameters.
func (d *finishedData) Link(path string, pairs ...string) string {
	return linkWith(path, d.Filter, pairs)
}

// finishedPage shows the jobs that subscribers have finished.
func (c *call) finishedPage() error {
	data := &finishedData{Filter: c.filterOf("id", "consumer", "tenant", "stream", "older", "newer")}
	result := page{Title: "Finished jobs", Active: "jobs", Data: data}

	var err error
	data.FinishedPage, err = c.listFinished(data.Filter, jobs.DefaultLimit, c.cursor())
	if ignoreRejection(err) != nil {
		return err
	}
	if errors.As(err, &data.Problem) {
		result.Status = data.Problem.Status
	}

	data.Pager = c.pagerOf("/jobs/finished", data.Filter, data.Cursor)
	return c.render("finished", result)
}

// listFinished requests a page of the finished jobs that a filter selects.
func (c *call) listFinished(filter url.Values, limit int, cursor string) (jobs.FinishedPage, error) {
	if err := checkStreamFilter(filter); err != nil {
		return jobs.FinishedPage{}, err
	}

	from, before, err := c.periodOf(filter)
	if err != nil {
		return jobs.FinishedPage{}, err
	}

	return callVerb(c, operatorapi.ListFinishedJobs, jobs.FinishedRequest{
		ID:       jobs.ID(filter.Get("id")),
		Consumer: filter.Get("consumer"),
		Tenant:   filter.Get("tenant"),
		Stream:   filter.Get("stream"),
		From:     from,
		Before:   before,
		Limit:    limit,
		Cursor:   cursor,
	})
}
