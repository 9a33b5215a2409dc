package pages

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// pipeline is the API's response to GET /v1/pipeline.
type pipeline struct {
	Time       time.Time
	Aggregates []flow
	Consumers  []consumer
}

// flow contains the statistics of command processing for one aggregate type.
type flow struct {
	Aggregate        string
	Commands, Events float64
	P50, P99         float64
	Minute           []int
	Waiting          int64
	Rejected         int `json:"refused"`
	Partitions       []partition
	Rejections       []struct {
		Stream, CommandID, Command, Code, Detail string
		Time                                     time.Time
	} `json:"refusals"`
}

type partition struct {
	Partition int32
	Owner     string
	Lag       int64
}

// consumer is the status of an event consumer, such as a projection or a reactor.
type consumer struct {
	Name, Kind     string
	Running        bool
	Reads          []consumerInput
	Lag            int64
	Rate, P50, P99 float64
	DeadLettered   int `json:"parked"` // the number of dead-lettered streams
	Streams        []struct {
		Aggregate, Stream, Reason string
		Events                    int
		Since                     time.Time
		Retry                     bool
	}
	Rebuild     *struct{ Version, Done, Total int64 }
	Rebuildable bool
}

type consumerInput struct {
	Aggregate  string
	Lag        int64
	Partitions []partition
}

// lagThreshold is the lag, in records, at which a stage counts as behind. A smaller lag is normal.
const lagThreshold = 100

// liveInterval is the time between two refreshes of a live page, in seconds.
const liveInterval = 2

// State returns the consumer's health: stopped, dead-lettered, behind or fine.
func (c *consumer) State() string {
	switch {
	case !c.Running:
		return "stopped"
	case c.DeadLettered > 0:
		return "dead-lettered"
	case c.Lag >= lagThreshold:
		return "behind"
	}

	return "fine"
}

// TimeLeft returns the estimated time until the consumer has caught up, as text. It is empty if the consumer makes no
// progress.
func (c *consumer) TimeLeft() string {
	if c.Rate < 1 {
		return ""
	}

	return formatDuration(float64(c.Lag) / c.Rate)
}

// Percent returns the progress of the rebuild, or 0 if there is no rebuild.
func (c *consumer) Percent() int64 {
	if c.Rebuild == nil || c.Rebuild.Total == 0 {
		return 0
	}

	return 100 * c.Rebuild.Done / c.Rebuild.Total
}

// State returns the health of command processing: stopped, behind or fine.
func (f *flow) State() string {
	switch {
	case slices.ContainsFunc(f.Partitions, func(p partition) bool { return p.Owner == "" }):
		return "stopped"
	case f.Waiting >= lagThreshold:
		return "behind"
	}

	return "fine"
}

// Line returns the events of the last minute as the points of a line, from 0,0 to 100,20.
func (f *flow) Line() string {
	peak := max(1, slices.Max(append([]int{1}, f.Minute...)))
	var b strings.Builder
	for i, n := range f.Minute {
		fmt.Fprintf(&b, "%d,%d ", i*100/max(1, len(f.Minute)-1), 19-18*n/peak)
	}

	return strings.TrimSpace(b.String())
}

// lane is an aggregate type with all consumers of its events.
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

type homeData struct {
	Catalog  *catalog
	Lanes    []lane
	Concerns []concern
	Problem  *problem
}

// home shows the status of the pipeline, and links to the application's lists and queries.
func (c *call) home() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	data := &homeData{Catalog: known}
	live := 0
	if c.session.Sees("pipeline") {
		live = liveInterval
		var status pipeline
		err = c.get("/v1/pipeline", &status)
		// The endpoint is missing if no process with the "api" role serves it, and custom policies may forbid it.
		if errors.As(err, &data.Problem) &&
			(data.Problem.Status == http.StatusNotFound || data.Problem.Status == http.StatusForbidden) {
			data.Problem, live = nil, 0
		} else if err != nil && data.Problem == nil {
			return err
		}

		data.addLanes(&status)
	}

	return c.render("home", page{Title: "Overview", Active: "home", Live: live, Data: data})
}

// addLanes groups the pipeline's status into lanes, and collects the concerns. The application's aggregates, which have
// lists, come first.
func (d *homeData) addLanes(status *pipeline) {
	for i := range status.Aggregates {
		f := &status.Aggregates[i]
		l := lane{flow: f, CatalogEntry: d.Catalog.findAggregate(f.Aggregate)}
		for j := range status.Consumers {
			for _, r := range status.Consumers[j].Reads {
				if r.Aggregate == f.Aggregate {
					l.Consumers = append(l.Consumers, laneConsumer{&status.Consumers[j], r.Lag})
				}
			}
		}

		d.Lanes = append(d.Lanes, l)
		link := Root + "/pipeline/" + url.PathEscape(f.Aggregate) + "/commands"
		switch f.State() {
		case "stopped":
			text := "No process handles the commands of some " + f.Aggregate + " partitions"
			d.Concerns = append(d.Concerns, concern{State: "stopped", Text: text, Link: link})
		case "behind":
			text := groupDigits(fmt.Sprint(f.Waiting)) + " commands wait for a decision on " + f.Aggregate
			d.Concerns = append(d.Concerns, concern{State: "behind", Text: text, Link: link})
		}
	}

	rank := func(l lane) int {
		if l.CatalogEntry != nil && l.CatalogEntry.HasList {
			return 0
		}

		return 1
	}
	slices.SortStableFunc(d.Lanes, func(a, b lane) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Aggregate, a.Aggregate))
	})
	for i := range status.Consumers {
		c := &status.Consumers[i]
		text := ""
		switch c.State() {
		case "stopped":
			text = c.Name + " is not running in any process"
		case "dead-lettered":
			text = fmt.Sprintf("%s has %d dead-lettered stream", c.Name, c.DeadLettered)
			if c.DeadLettered > 1 {
				text += "s"
			}
		case "behind":
			text = c.Name + " has a consumer lag of " + groupDigits(fmt.Sprint(c.Lag)) + " records"
			if left := c.TimeLeft(); left != "" {
				text += ", for another " + left
			}
		default:
			continue
		}

		link := Root + "/pipeline/" + url.PathEscape(c.Name)
		d.Concerns = append(d.Concerns, concern{State: c.State(), Text: text, Link: link})
	}
}

// consumerPage shows the status of a consumer, with the forms to retry and to rebuild.
func (c *call) consumerPage() error {
	var all pipeline
	if err := c.get("/v1/pipeline", &all); err != nil {
		return err
	}

	name := c.r.PathValue("name")
	i := slices.IndexFunc(all.Consumers, func(c consumer) bool { return c.Name == name })
	if i < 0 {
		return notFound("There is no consumer with this name.")
	}

	return c.render("consumer", page{Title: name, Active: "home", Live: liveInterval, Data: &all.Consumers[i]})
}

// flowPage shows how commands of an aggregate type are decided.
func (c *call) flowPage() error {
	var all pipeline
	if err := c.get("/v1/pipeline", &all); err != nil {
		return err
	}

	name := c.r.PathValue("name")
	i := slices.IndexFunc(all.Aggregates, func(f flow) bool { return f.Aggregate == name })
	if i < 0 {
		return notFound("This type does not exist.")
	}

	return c.render("flow", page{
		Title:  "Commands of " + name,
		Active: "home",
		Live:   liveInterval,
		Data:   &all.Aggregates[i],
	})
}

// repair retries dead-lettered events, or rebuilds a projection.
func (c *call) repair() error {
	if err := c.r.ParseForm(); err != nil {
		return badRequest("The form could not be read.")
	}

	name := c.r.PathValue("name")
	action := c.r.PathValue("action")
	if action != "retry" && action != "rebuild" {
		return notFound("This action does not exist.")
	}

	query := url.Values{}
	for _, field := range []string{"aggregate", "stream"} {
		if v := c.r.PostForm.Get(field); v != "" {
			query.Set(field, v)
		}
	}

	path := strings.TrimSuffix("/v1/pipeline/"+url.PathEscape(name)+"/"+action+"?"+query.Encode(), "?")
	if _, err := c.requestAsUser(http.MethodPost, path, nil, nil); err != nil {
		return err
	}

	return c.redirect(Root + "/pipeline/" + url.PathEscape(name) + "?done=" + action)
}
