package pages

import (
	"errors"
	"maps"
	"net/url"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobsPath is the API's path of the jobs.
const jobsPath = "/v1/pipeline/jobs"

// jobsData is the data of the page of jobs.
type jobsData struct {
	jobs.Page
	// Filter contains the page's filters that are not empty.
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
}

// States returns the choices of the filter by state.
func (*jobsData) States() []jobs.State {
	return []jobs.State{jobs.Waiting, jobs.Blocked, jobs.Dead, jobs.Dropped}
}

// Link returns the address of a page with the same filter. pairs are the names and values of further parameters.
func (d *jobsData) Link(path string, pairs ...string) string { return linkWith(path, d.Filter, pairs) }

// jobsPage shows the jobs of all consumers. It does not refresh itself, so that a tick stays with its job.
func (c *call) jobsPage() error {
	data := &jobsData{Filter: c.jobFilter()}
	result := page{Title: "Jobs", Active: "jobs", Data: data}

	var err error
	data.Page, err = c.listJobs(data.Filter, jobs.DefaultLimit, c.cursor())
	if ignoreRejection(err) != nil {
		return err
	}
	if errors.As(err, &data.Problem) {
		result.Status = data.Problem.Status
	}

	data.Pager = c.pagerOf("/jobs", data.Filter, data.Cursor)
	return c.render("jobs", result)
}

// jobFilter returns the filters in the request's address. Each ticked job is a value of "id".
func (c *call) jobFilter() url.Values {
	filter := c.filterOf("id", "consumer", "state", "tenant", "stream", "older", "newer")

	// The error of a group must match exactly, also in its spaces.
	if text := c.r.URL.Query().Get("error"); text != "" {
		filter.Set("error", text)
	}

	return filter
}

// listJobs requests a page of the jobs that the result of jobFilter selects.
func (c *call) listJobs(filter url.Values, limit int, cursor string) (list jobs.Page, _ error) {
	query, err := c.jobsQuery(filter, limit, cursor)
	if err != nil {
		return list, err
	}

	err = c.get(jobsPath+"?"+query.Encode(), &list)
	return list, err
}

// jobsQuery returns the API's parameters for a page of jobs or of finished jobs.
func (c *call) jobsQuery(filter url.Values, limit int, cursor string) (url.Values, error) {
	query := maps.Clone(filter)
	for name, nameInAPI := range map[string]string{"older": "before", "newer": "from"} {
		if !filter.Has(name) {
			continue
		}

		age, err := time.ParseDuration(filter.Get(name))
		if err != nil || age < 0 {
			return nil, badRequest("“" + filter.Get(name) + "” is not an age such as 30m or 48h.")
		}

		query.Del(name)
		query.Set(nameInAPI, c.cfg.Now().Add(-age).UTC().Format(time.RFC3339))
	}

	query.Set("limit", strconv.Itoa(limit))
	if cursor != "" {
		query.Set("cursor", cursor)
	}

	return query, nil
}

// jobPage shows a job with the operations that have applied to it.
func (c *call) jobPage() error {
	id := c.r.URL.Query().Get("id")
	var details jobs.Details
	if err := c.get(jobsPath+"/show?id="+url.QueryEscape(id), &details); err != nil {
		return err
	}

	return c.render("job", page{Title: id, Active: "jobs", Data: details})
}
