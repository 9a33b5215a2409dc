package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// redoData is the data of the page that repeats past events.
type redoData struct {
	Form url.Values
	// Preview is nil before the form is sent, and if there is a Problem.
	Preview *jobs.RedoPlan
	// Plan is the JSON of the jobs.RedoRequest. It is empty if there are no events, or too many for one request. The
	// page offers no part of a plan, because the next plan would select the same events again.
	Plan    string
	Problem *api.Problem
}

// Skipped returns as many of the skipped events as fit on a page.
func (d *redoData) Skipped() []jobs.SkippedEvent {
	return d.Preview.Skipped[:min(len(d.Preview.Skipped), jobs.MaxBatch)]
}

// redoPage shows the form that selects past events. For a POST, it also shows the plan. It changes nothing.
func (c *call) redoPage() error {
	data := &redoData{Form: c.r.Form}
	result := page{Title: "Redo past events", Active: "jobs", Data: data}
	if c.r.Method == http.MethodPost {
		err := c.planRedo(data)
		if ignoreRejection(err) != nil {
			return err
		}
		if errors.As(err, &data.Problem) {
			result.Status = data.Problem.Status
		}
	}

	return c.render("redo", result)
}

func (c *call) planRedo(data *redoData) error {
	selection, err := redoSelectionOf(data.Form, c.zone)
	if err != nil {
		return err
	}

	preview, err := callVerb(c, operatorapi.PlanRedo, selection)
	if errors.Is(err, errTooLarge) {
		return badRequest("The plan is too large for the console. Select fewer events, or use the command line.")
	}
	if err != nil {
		return err
	}

	data.Preview = &preview
	if len(preview.Events) == 0 || len(preview.Events) > jobs.MaxBatch {
		return nil
	}

	request := jobs.RedoRequest{Consumer: preview.Consumer, Events: preview.Events, Rejected: preview.Rejected}
	plan, err := json.Marshal(request)
	data.Plan = string(plan)
	return err
}

func redoSelectionOf(form url.Values, in zone) (jobs.RedoSelection, error) {
	selection := jobs.RedoSelection{
		Consumer: strings.TrimSpace(form.Get("consumer")),
		Streams:  strings.Fields(form.Get("streams")),
		Tenant:   strings.TrimSpace(form.Get("tenant")),
		Types:    strings.Fields(strings.ReplaceAll(form.Get("types"), ",", " ")),
		Rejected: form.Get("rejected") == "true",
	}
	for name, limit := range map[string]*timetext.Time{"from": &selection.From, "before": &selection.Before} {
		text := strings.TrimSpace(form.Get(name))
		if text == "" {
			continue
		}

		at, err := in.start(text)
		if err != nil {
			return selection, invalidField(name, notATime)
		}

		*limit = timetext.Time(at)
	}

	return selection, nil
}

// redoAction identifies a redo by its events, because Back shows a new plan for the same ones.
func redoAction(request jobs.RedoRequest) action {
	subject := []string{request.Consumer}
	for _, e := range request.Events {
		subject = append(subject, fmt.Sprintf("%s/%d@%d", e.Log, e.Partition, e.Offset))
	}

	return action{
		subject: strings.Join(subject, " "),
		warning: "Another redo makes " + request.Consumer + " handle the same events once more.",
	}
}
