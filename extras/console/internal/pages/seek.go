package pages

import (
	"errors"
	"net/http"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// seekData is the data of the page that moves a consumer.
type seekData struct {
	Consumer *consumer
	To       string
	All      bool
	// Plan is nil before the form is sent, and if there is a Problem.
	Plan    *operator.SeekPlan
	Problem *api.Problem
}

// seek shows the form that moves a consumer. For a POST, it also shows the plan. Only the form below the plan has the
// field "yes", with which the API executes the plan.
func (c *call) seek() error {
	found, err := c.findConsumer()
	if err != nil {
		return err
	}

	data := &seekData{Consumer: found, To: c.r.PostForm.Get("to"), All: c.r.PostForm.Get("all") == "true"}
	result := page{Title: "Seek " + found.Name, Active: "consumers", Data: data}
	if c.r.Method == http.MethodPost {
		err := c.postToConsumer("seek", c.formValues("to", "all", "yes", "repeatRejected"), &data.Plan)
		if ignoreRejection(err) != nil {
			return err
		}
		if errors.As(err, &data.Problem) {
			result.Status = data.Problem.Status
		}
	}

	return c.render("seek", result)
}
