package pages

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// operationsData is the data of the page of operations.
type operationsData struct {
	jobs.ActionPage
	// Filter contains the page's filters that are not empty.
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
}

// operations shows what operators have asked for, the latest first.
func (c *call) operations() error {
	data := &operationsData{Filter: c.filterOf("consumer", "stream")}
	result := page{Title: "Operations", Active: "jobs", Data: data}
	err := checkStreamFilter(data.Filter)
	if err == nil {
		data.ActionPage, err = callVerb(c, operatorapi.ListActions, jobs.ActionsRequest{
			Consumer: data.Filter.Get("consumer"),
			Stream:   data.Filter.Get("stream"),
			Limit:    jobs.DefaultLimit,
			Cursor:   c.cursor(),
		})
	}

	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status = data.Problem.Status
	} else if err != nil {
		return err
	}

	data.Pager = c.pagerOf("/operations", data.Filter, data.Cursor)
	return c.render("operations", result)
}

// effect is what an action has affected, apart from its consumer.
type effect struct {
	// User is a principal, or empty.
	User string
	// Details are the action's details without that user, and without the reason.
	Details   string
	Reason    string
	NamesJobs bool
}

// effectOf returns the effect of an action. The details of an action on a user begin with the user's ID. Those
// of a lock continue with its reason.
func effectOf(action jobs.Action) effect {
	id, rest, _ := strings.Cut(action.Details, " ")
	if strings.HasPrefix(string(action.Verb), "user ") && uuid.Validate(id) == nil {
		if action.Verb == "user lock" {
			return effect{User: "user:" + id, Reason: rest}
		}

		return effect{User: "user:" + id, Details: rest, Reason: action.Reason}
	}

	namesJobs := slices.Contains([]jobs.Verb{jobs.Retry, jobs.Drop, jobs.Redo}, action.Verb)
	return effect{Details: action.Details, Reason: action.Reason, NamesJobs: namesJobs}
}
