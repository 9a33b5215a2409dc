package pages

import (
	"encoding/json"
	"errors"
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
		return c.returnToJobs()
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

// returnToJobs shows the list in which no job was ticked. The form has the parameters of that list in "list", because
// its own parameters select jobs.
func (c *call) returnToJobs() error {
	c.r = c.r.Clone(c.r.Context())
	c.r.URL.RawQuery = c.r.URL.Query().Get("list")
	c.failure = badRequest("Tick at least one job.")
	c.failure.Title = "Nothing selected"
	return c.jobsPage()
}

// jobFailureData is the data of the page that follows a confirmation that has failed.
type jobFailureData struct {
	Verb string
	// Form lets the operator repeat the same plan. A new plan of a redo would repeat its events twice.
	Form    url.Values
	Problem *api.Problem
}

// confirmJobChange carries out the plan of a retry, a drop or a redo.
func (c *call) confirmJobChange() error {
	verb := c.r.PathValue("verb")
	change, err := c.changeOfPlan(verb)
	if err != nil {
		return err
	}

	err = c.perform(change.action, func() (string, error) {
		result, err := change.send()
		if err != nil {
			return "", err
		}

		saved := &jobReport{ChangeResult: result, Verb: verb, TotalSkipped: len(result.Skipped)}
		return saveReport(c, Root+"/jobs/result", report{Jobs: saved}, &saved.Skipped), nil
	})
	problem, isProblem := errors.AsType[*api.Problem](err)
	if !isProblem {
		return err
	}

	data := jobFailureData{Verb: verb, Form: c.r.PostForm, Problem: problem}
	result := page{Title: "Result of the " + verb, Active: "jobs", Status: pageStatus(problem), Data: data}
	return c.render("jobfailure", result)
}

// jobChange is a confirmed plan.
type jobChange struct {
	action action
	send   func() (jobs.ChangeResult, error)
}

// changeOfPlan returns the plan in the parsed form.
func (c *call) changeOfPlan(verb string) (change jobChange, err error) {
	reason := strings.TrimSpace(c.r.PostForm.Get("reason"))
	request := jobs.ChangeRequest{Reason: reason, Reviewed: c.isTicked("reviewed")}
	switch verb {
	case "retry":
		change.send, err = withPlan(c, operatorapi.RetryJobs, &request)
	case "drop":
		change.send, err = withPlan(c, operatorapi.DropJobs, &request)
	case "redo":
		redo := jobs.RedoRequest{Reason: reason}
		change.send, err = withPlan(c, operatorapi.Redo, &redo)
		change.action = redoAction(redo)
	default:
		err = notFound("This action does not exist.")
	}

	return change, err
}

// withPlan adds the plan in the parsed form to a request, and returns the function that sends it.
func withPlan[Request any](
	c *call, verb operatorapi.Verb[Request, jobs.ChangeResult], request *Request,
) (func() (jobs.ChangeResult, error), error) {
	if err := json.Unmarshal([]byte(c.r.PostForm.Get("plan")), request); err != nil {
		return nil, badRequest("The form has no plan. Show the preview again. Nothing was changed.")
	}

	return func() (jobs.ChangeResult, error) { return callVerb(c, verb, *request) }, nil
}
