package pages

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobChangeData is the data of the preview of a retry or a drop.
type jobChangeData struct {
	jobs.Page
	Verb string
	// Plan contains the IDs and revisions of the listed jobs, as the JSON of a jobs.ChangeRequest. The confirmation
	// sends the plan instead of the filter, so it cannot touch a job that the operator has not seen.
	Plan string
	// Finished is the number of ticked jobs that no longer exist.
	Finished int
}

// NeedsReview reports whether the operator can confirm the review of a job, which is only possible for a single job.
func (d *jobChangeData) NeedsReview() bool {
	return d.Verb == "retry" && len(d.Items) == 1 && d.Items[0].NeedsReview
}

// previewJobChange lists the jobs that a retry or a drop would name. It changes nothing.
func (c *call) previewJobChange() error {
	data := &jobChangeData{Verb: c.r.PathValue("verb")}
	if data.Verb != "retry" && data.Verb != "drop" {
		return notFound("This action does not exist.")
	}

	filter := c.jobFilter()
	if !filter.Has("id") && !filter.Has("state") { // An empty selection must not mean all jobs.
		return badRequest("Tick at least one job.")
	}

	var err error
	if data.Page, err = c.listJobs(filter, jobs.MaxBatch, ""); err != nil {
		return err
	}

	var request jobs.ChangeRequest
	for _, job := range data.Items {
		request.Jobs = append(request.Jobs, job.Ref)
	}

	plan, err := json.Marshal(request)
	if err != nil {
		return err
	}

	data.Plan = string(plan)
	if !filter.Has("state") {
		data.Finished = max(0, len(c.r.URL.Query()["id"])-data.Total)
	}

	return c.render("jobchange", page{Title: capitalize(data.Verb) + " jobs", Active: "jobs", Data: data})
}

// jobChangeResult is the data of the page that follows a confirmation.
type jobChangeResult struct {
	jobs.ChangeResult
	Verb string
	// Form lets the operator repeat the same plan after a Problem. A new plan of a redo would repeat its events twice.
	Form    url.Values
	Problem *api.Problem
}

// confirmJobChange carries out the plan of a retry, a drop or a redo.
func (c *call) confirmJobChange() error {
	data := &jobChangeResult{Verb: c.r.PathValue("verb"), Form: c.r.PostForm}
	send, err := c.changeOfPlan(data.Verb)
	if err != nil {
		return err
	}

	result := page{Title: "Result of the " + data.Verb, Active: "jobs", Data: data}
	data.ChangeResult, err = send()
	if errors.As(err, &data.Problem) {
		result.Status = min(data.Problem.Status, http.StatusInternalServerError) // as in call.fail
	} else if err != nil {
		return err
	}

	return c.render("jobchanged", result)
}

// changeOfPlan returns the function that sends the plan in the parsed form to the API.
func (c *call) changeOfPlan(verb string) (func() (jobs.ChangeResult, error), error) {
	reason := strings.TrimSpace(c.r.PostForm.Get("reason"))
	change := jobs.ChangeRequest{Reason: reason, Reviewed: c.isTicked("reviewed")}
	switch verb {
	case "retry":
		return withPlan(c, operatorapi.RetryJobs, change)
	case "drop":
		return withPlan(c, operatorapi.DropJobs, change)
	case "redo":
		return withPlan(c, operatorapi.Redo, jobs.RedoRequest{Reason: reason})
	}

	return nil, notFound("This action does not exist.")
}

func withPlan[Request any](
	c *call, verb operatorapi.Verb[Request, jobs.ChangeResult], request Request,
) (func() (jobs.ChangeResult, error), error) {
	if err := json.Unmarshal([]byte(c.r.PostForm.Get("plan")), &request); err != nil {
		return nil, badRequest("The form has no plan. Show the preview again. Nothing was changed.")
	}

	return func() (jobs.ChangeResult, error) { return callVerb(c, verb, request) }, nil
}
