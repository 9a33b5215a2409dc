package pages

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobsData is the data of the page of jobs.
type jobsData struct {
	jobs.Page
	// Filter contains the page's filters that are not empty.
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
	// Query contains all parameters of the page.
	Query string
}

// States returns the choices of the filter by state.
func (*jobsData) States() []jobs.State {
	return []jobs.State{jobs.Waiting, jobs.Blocked, jobs.Dead, jobs.Dropped}
}

// Link returns the address of a page with the same filter. pairs are the names and values of further parameters.
func (d *jobsData) Link(path string, pairs ...string) string { return linkWith(path, d.Filter, pairs) }

// jobsPage shows the jobs of all consumers. It does not refresh itself, so that a tick stays with its job.
func (c *call) jobsPage() error {
	data := &jobsData{Filter: c.jobFilter(), Query: c.r.URL.RawQuery}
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
func (c *call) listJobs(filter url.Values, limit int, cursor string) (jobs.Page, error) {
	if err := checkStreamFilter(filter); err != nil {
		return jobs.Page{}, err
	}

	from, before, err := c.periodOf(filter)
	if err != nil {
		return jobs.Page{}, err
	}

	selected := jobs.Filter{
		IDs:      splitList[jobs.ID](filter.Get("id")),
		Consumer: filter.Get("consumer"),
		States:   splitList[jobs.State](filter.Get("state")),
		Tenant:   filter.Get("tenant"),
		Stream:   filter.Get("stream"),
		Error:    filter.Get("error"),
		From:     from,
		Before:   before,
	}
	return callVerb(c, operatorapi.ListJobs, jobs.ListRequest{Filter: selected, Limit: limit, Cursor: cursor})
}

// checkStreamFilter checks that the filter by stream has a type, because the API cannot select jobs by an ID alone.
func checkStreamFilter(filter url.Values) error {
	if filter.Has("stream") && !strings.Contains(filter.Get("stream"), "/") {
		return invalidField("stream", "must have the type before the ID, such as order/o-1")
	}

	return nil
}

// splitList returns the values in a text, which are separated by commas.
func splitList[T ~string](text string) (values []T) {
	if text == "" {
		return nil
	}

	for value := range strings.SplitSeq(text, ",") {
		values = append(values, T(value))
	}

	return values
}

// periodOf returns the times that the ages in a filter stand for. A time is zero if the filter lacks its age.
func (c *call) periodOf(filter url.Values) (from, before time.Time, _ error) {
	for name, limit := range map[string]*time.Time{"newer": &from, "older": &before} {
		if !filter.Has(name) {
			continue
		}

		age, err := time.ParseDuration(filter.Get(name))
		if err != nil || age < 0 {
			return from, before, invalidField(name, "is not an age such as 30m or 48h")
		}

		*limit = c.cfg.Now().Add(-age).Truncate(time.Second)
	}

	return from, before, nil
}

// jobPage shows a job with the operations that have applied to it.
func (c *call) jobPage() error {
	id := c.r.URL.Query().Get("id")
	details, err := callVerb(c, operatorapi.GetJob, jobs.ID(id))
	if err != nil {
		return err
	}

	return c.render("job", page{Title: id, Active: "jobs", Data: details})
}
