package pages

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// flow contains the statistics of command processing for one aggregate type.
type flow operator.AggregateFlow

// lagThreshold is the lag, in records, at which command processing or a consumer counts as behind. A smaller lag is
// normal.
const lagThreshold = 100

// liveInterval is the time between two refreshes of a live page, in seconds.
const liveInterval = 2

// State returns the health of command processing: stopped, unknown, behind or fine.
func (f *flow) State() string {
	switch {
	case slices.ContainsFunc(f.Partitions, func(p operator.FlowPartition) bool { return p.Owner == "" }):
		return "stopped"
	case f.Unknown != "":
		return "unknown"
	case f.Waiting >= lagThreshold:
		return "behind"
	}

	return "fine"
}

// Line returns the events of the last minute as the points of an SVG polyline that is 100 wide and 20 high.
func (f *flow) Line() string {
	const (
		width      = 100
		baseline   = 19 // the y coordinate of zero; y grows downwards
		peakHeight = 18
	)
	peak := max(1, slices.Max(append([]int{1}, f.Minute...)))
	var b strings.Builder
	for i, n := range f.Minute {
		fmt.Fprintf(&b, "%d,%d ", i*width/max(1, len(f.Minute)-1), baseline-peakHeight*n/peak)
	}

	return strings.TrimSpace(b.String())
}

// lane is a row of the overview: an aggregate type with all consumers of its events.
type lane struct {
	*flow
	CatalogEntry *aggregate
	Consumers    []laneConsumer
}

// laneConsumer is a consumer with its lag in a lane.
type laneConsumer struct {
	*consumer
	LaneLag int64
}

// concern is a condition that needs attention, with a link to the details.
type concern struct{ State, Text, Link string }

// homeData is the data of the overview page.
type homeData struct {
	Catalog  *catalog
	Lanes    []lane
	Inbounds []*consumer
	Concerns []concern
	Problem  *api.Problem
	Summary  historySummary
	// Delay is that of the history, from which the summary comes.
	Delay *delay
}

// home shows what has happened and the status of the pipeline, and links to the application's lists and queries.
func (c *call) home() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	data := &homeData{Catalog: known}
	if err := c.concurrently(data.loadPipeline, data.Summary.load); err != nil {
		return err
	}

	live := 0
	if data.HasPipeline() || data.Problem != nil || len(data.Summary.Totals) > 0 || data.Summary.IsUnavailable {
		live = liveInterval
	}

	return c.render("home", page{Title: "Overview", Active: "home", Live: live, Data: data})
}

// HasPipeline reports whether the page shows the status of the pipeline.
func (d *homeData) HasPipeline() bool { return len(d.Lanes) > 0 }

// loadPipeline sets the lanes and the concerns, or the problem. It sets nothing for a user who may not see them.
func (d *homeData) loadPipeline(c *call) error {
	if !c.session.Sees("pipeline") {
		return nil
	}

	status, err := callVerb(c, operatorapi.Status, operatorapi.None{})
	failure, isProblem := errors.AsType[*api.Problem](err)
	switch {
	case err == nil:
		d.addLanes(status)
		d.Delay = delayIn(status, historyConsumer)
	case !isProblem:
		return err
	// The endpoint is missing if no process with the "api" role serves it, and custom policies may forbid it.
	case failure.Status != http.StatusNotFound && failure.Status != http.StatusForbidden:
		d.Problem = failure
	}

	return nil
}

// addLanes groups the pipeline's status into lanes, and collects the concerns. The application's logs come before the
// built-in ones.
func (d *homeData) addLanes(status *operator.PipelineStatus) {
	consumers := asConsumers(status.Consumers)
	for i := range status.Aggregates {
		stats := (*flow)(&status.Aggregates[i])
		row := lane{flow: stats, CatalogEntry: d.Catalog.findAggregate(stats.Aggregate)}
		for _, reader := range consumers {
			if lag, isReader := reader.lagIn(stats.Aggregate); isReader {
				row.Consumers = append(row.Consumers, laneConsumer{reader, lag})
			}
		}

		d.Lanes = append(d.Lanes, row)
		link := Root + "/pipeline/" + url.PathEscape(stats.Aggregate) + "/commands"
		switch stats.State() {
		case "stopped":
			text := "No process handles the commands of some " + stats.Aggregate + " partitions"
			d.Concerns = append(d.Concerns, concern{State: "stopped", Text: text, Link: link})
		case "unknown":
			text := withReason("The commands of "+stats.Aggregate+" cannot be measured", stats.Unknown)
			d.Concerns = append(d.Concerns, concern{State: "unknown", Text: text, Link: link})
		case "behind":
			text := groupDigits(fmt.Sprint(stats.Waiting)) + " commands wait for a decision on " + stats.Aggregate
			d.Concerns = append(d.Concerns, concern{State: "behind", Text: text, Link: link})
		}
	}

	rank := func(row lane) int {
		if row.BuiltIn {
			return 1
		}

		return 0
	}
	slices.SortStableFunc(d.Lanes, func(a, b lane) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Aggregate, a.Aggregate))
	})
	for _, reader := range consumers {
		if reader.Inbound != nil {
			d.Inbounds = append(d.Inbounds, reader)
		}

		if text := reader.Concern(); text != "" {
			d.Concerns = append(d.Concerns, concern{State: reader.Health(), Text: text, Link: reader.Path()})
		}
	}
}

// flowPage shows how commands of an aggregate type are decided.
func (c *call) flowPage() error {
	all, err := callVerb(c, operatorapi.Status, operatorapi.None{})
	if err != nil {
		return err
	}

	name := c.r.PathValue("name")
	i := slices.IndexFunc(all.Aggregates, func(f operator.AggregateFlow) bool { return f.Aggregate == name })
	if i < 0 {
		return notFound("This type does not exist.")
	}

	return c.render("flow", page{
		Title:  "Commands of " + name,
		Active: "home",
		Live:   liveInterval,
		Data:   (*flow)(&all.Aggregates[i]),
	})
}
