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
	Commands, Events float64 // per second
	P50, P99         float64 // percentiles of the time that callers waited for an outcome, in seconds
	Minute           []int   // the number of events in each second of the last minute
	Waiting          int64   // the number of commands that have not been decided yet
	Rejected         int     `json:"refused"`
	Partitions       []partition
	Rejections       []struct {
		Stream, CommandID, Command, Code, Detail string
		Time                                     time.Time
	} `json:"refusals"`
}

// partition is the status of a Kafka partition. Owner is empty if no process handles the partition.
type partition struct {
	Partition int32
	Owner     string
	Lag       int64
}

// consumer is the status of an event consumer, such as a projection or a reactor.
type consumer struct {
	Name, Kind string
	Running    bool
	// Topic is set for an outbound topic. Problem explains why the consumer cannot continue, if that is known.
	Topic, Problem string
	Reads          []consumerInput
	Lag            int64
	// Rate is in records per second. P50 and P99 are percentiles of the time until an event is applied, in seconds.
	Rate, P50, P99 float64
	DeadLettered   int `json:"parked"` // the number of dead-lettered streams
	Streams        []struct {
		Aggregate, Stream, Reason string
		Events                    int
		Since                     time.Time
		Retry                     bool
	}
	// Rebuild is the progress of the current rebuild, or nil.
	Rebuild     *struct{ Version, Done, Total int64 }
	Rebuildable bool
	// Inbound is nil unless the consumer reads a foreign topic. DeadLettered then counts records.
	Inbound *inboundTopic
}

// inboundTopic is the progress of a consumer in a foreign topic.
type inboundTopic struct {
	Partitions []partition
	Waiting    int64
	Records    []struct {
		ID, Offset          int64
		Partition, Attempts int
		Key, Reason         string
		Waiting             bool
		Since               time.Time
	}
}

// consumerInput is an aggregate type whose events a consumer reads, with the consumer's lag in these events.
type consumerInput struct {
	Aggregate  string
	Lag        int64
	Partitions []partition
}

// lagThreshold is the lag, in records, at which command processing or a consumer counts as behind. A smaller lag is
// normal.
const lagThreshold = 100

// liveInterval is the time between two refreshes of a live page, in seconds.
const liveInterval = 2

// State returns the consumer's health: stopped, dead-lettered, behind or fine.
func (c *consumer) State() string {
	switch {
	case !c.Running, c.Problem != "":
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
		if c.cfg.Schedules && len(data.Lanes) > 0 {
			data.Concerns = append(data.Concerns, c.scheduleConcerns()...)
		}
	}

	return c.render("home", page{Title: "Overview", Active: "home", Live: live, Data: data})
}

// addLanes groups the pipeline's status into lanes, and collects the concerns. Aggregates with a list come first,
// because they are usually the application's aggregates and not built-in ones.
func (d *homeData) addLanes(status *pipeline) {
	for i := range status.Aggregates {
		stats := &status.Aggregates[i]
		row := lane{flow: stats, CatalogEntry: d.Catalog.findAggregate(stats.Aggregate)}
		for j := range status.Consumers {
			for _, input := range status.Consumers[j].Reads {
				if input.Aggregate == stats.Aggregate {
					row.Consumers = append(row.Consumers, laneConsumer{&status.Consumers[j], input.Lag})
				}
			}
		}

		d.Lanes = append(d.Lanes, row)
		link := Root + "/pipeline/" + url.PathEscape(stats.Aggregate) + "/commands"
		switch stats.State() {
		case "stopped":
			text := "No process handles the commands of some " + stats.Aggregate + " partitions"
			d.Concerns = append(d.Concerns, concern{State: "stopped", Text: text, Link: link})
		case "behind":
			text := groupDigits(fmt.Sprint(stats.Waiting)) + " commands wait for a decision on " + stats.Aggregate
			d.Concerns = append(d.Concerns, concern{State: "behind", Text: text, Link: link})
		}
	}

	rank := func(row lane) int {
		if row.CatalogEntry != nil && row.CatalogEntry.HasList {
			return 0
		}

		return 1
	}
	slices.SortStableFunc(d.Lanes, func(a, b lane) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Aggregate, a.Aggregate))
	})
	for i := range status.Consumers {
		reader := &status.Consumers[i]
		deadLetterUnit := "stream"
		if reader.Inbound != nil {
			d.Inbounds = append(d.Inbounds, reader)
			deadLetterUnit = "record"
		}

		text := ""
		switch reader.State() {
		case "stopped":
			text = reader.Name + " is not running in any process"
			if reader.Running {
				text = reader.Name + " cannot continue: " + reader.Problem
			} else if reader.Problem != "" {
				text = reader.Name + " is not running; its last problem: " + reader.Problem
			}
		case "dead-lettered":
			text = fmt.Sprintf("%s has %d dead-lettered %s", reader.Name, reader.DeadLettered, deadLetterUnit)
			if reader.DeadLettered > 1 {
				text += "s"
			}
		case "behind":
			text = reader.Name + " has a consumer lag of " + groupDigits(fmt.Sprint(reader.Lag)) + " records"
			if left := reader.TimeLeft(); left != "" {
				text += ", for another " + left
			}
		default:
			continue
		}

		link := Root + "/pipeline/" + url.PathEscape(reader.Name)
		d.Concerns = append(d.Concerns, concern{State: reader.State(), Text: text, Link: link})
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

	template := "consumer"
	if all.Consumers[i].Inbound != nil {
		template = "inbound"
	}

	return c.render(template, page{Title: name, Active: "home", Live: liveInterval, Data: &all.Consumers[i]})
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
	for _, field := range []string{"aggregate", "stream", "record"} {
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
