package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/svgchart"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

const (
	// experimentAggregate is the type of the streams of experiments, and experimentsConsumer is their read model.
	experimentAggregate = "experiment"
	experimentsConsumer = "experiments"
	// experimentRefresh is the time between two refreshes, in seconds. Each one computes the results anew.
	experimentRefresh = 5
)

// listedExperiment is an experiment in the list.
type listedExperiment struct {
	ID, Status string
	Plan       struct{ Hypothesis, Aggregate, Unit string }
	StartedAt  *time.Time
}

// experimentsData is the data of the list of experiments.
type experimentsData struct {
	Items  []listedExperiment
	Cursor string
	Pager  pager
	Delay  *delay
}

// experiments shows the list of experiments.
func (c *call) experiments() error {
	data := &experimentsData{Delay: c.delayOf(experimentsConsumer)}
	if err := c.get("/v1/experiments?"+c.pageQuery(nil).Encode(), data); err != nil {
		return err
	}

	data.Pager = c.pagerOf("/experiments", nil, data.Cursor)
	result := page{Title: "Experiments", Active: "experiments", Live: experimentRefresh, Data: data}
	return c.render("experiments", result)
}

// results are an experiment's results, as the API returns them.
type results struct {
	Experiment, Status, Test, Verdict, Summary string
	Plan                                       map[string]any
	Reasons                                    []struct{ Detail string }
	// These are the numbers of units, such as customers, that saw the control, the candidate, or both variants.
	Control, Candidate, Crossed int64
	Metrics                     []struct {
		Metric struct {
			Name string
			Cap  float64
		}
		Control, Candidate struct{ Capped int64 }
		Relative           *struct{ Value, Low, High float64 }
		Text               struct{ Control, Candidate, Difference, Relative, PValue string }
	}
}

// resultsPath returns the path of an experiment's results in the API.
func resultsPath(id string) string { return "/v1/experiments/" + url.PathEscape(id) + "/results" }

// Lines returns the plan as lines to display.
func (r *results) Lines() ([]line, error) {
	text, err := json.Marshal(r.Plan)
	return plainLines(parseTree(text)), err
}

// Chart shows the relative differences and their intervals.
func (r *results) Chart() template.HTML {
	var estimates []svgchart.Estimate
	for _, metric := range r.Metrics {
		if relative := metric.Relative; relative != nil {
			estimates = append(estimates, svgchart.Estimate{
				Label: metric.Metric.Name,
				Low:   relative.Low,
				Value: relative.Value,
				High:  relative.High,
				Text:  fmt.Sprintf("%+.1f %%", relative.Value*100),
			})
		}
	}

	if len(estimates) == 0 {
		return ""
	}

	return svgchart.Estimates("Differences from the control, with their intervals",
		0, estimates, func(v float64) string {
			return fmt.Sprintf("%+.0f %%", v*100)
		})
}

// experimentData is the data of an experiment's page.
type experimentData struct {
	results
	Delay *delay
}

// experimentCommand is a button that leads to the form of a command.
type experimentCommand struct{ Name, Label string }

// Commands returns the commands that the experiment's status allows.
func (d *experimentData) Commands() []experimentCommand {
	return map[string][]experimentCommand{
		"defined": {{"start", "Start"}, {"define", "Replace the plan"}},
		"running": {{"widen", "Widen"}, {"stop", "Stop"}},
	}[d.Status]
}

// experiment shows an experiment's results, or its plan if it has not started.
func (c *call) experiment() error {
	id := c.r.PathValue("id")
	data := &experimentData{Delay: c.delayOf(experimentsConsumer)}
	result := page{Title: experimentAggregate + "/" + id, Active: "experiments", Live: experimentRefresh, Data: data}
	sent := c.confirmation()
	if sent != nil {
		result.Done = sent.text
	}

	err := c.get(resultsPath(id), &data.results)
	if failure, _ := errors.AsType[*api.Problem](err); sent.isUnread(failure) {
		return c.render("unread", result)
	}
	if err != nil {
		return err
	}

	data.Experiment = id
	return c.render("experiment", result)
}
