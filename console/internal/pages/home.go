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

// pipeline is the API's answer to GET /v1/pipeline.
type pipeline struct {
	Time       time.Time
	Aggregates []flow
	Consumers  []consumer
}

// flow is how the commands of an aggregate type become events.
type flow struct {
	Aggregate        string
	Commands, Events float64
	P50, P99         float64
	Minute           []int
	Waiting          int64
	Refused          int
	Partitions       []partition
	Refusals         []struct {
		Stream, CommandID, Command, Code, Detail string
		Time                                     time.Time
	}
}

type partition struct {
	Partition int32
	Owner     string
	Lag       int64
}

// consumer reads events.
type consumer struct {
	Name, Kind     string
	Running        bool
	Reads          []reading
	Lag            int64
	Rate, P50, P99 float64
	Parked         int
	Streams        []struct {
		Aggregate, Stream, Reason string
		Events                    int
		Since                     time.Time
		Retry                     bool
	}
	Rebuild     *struct{ Version, Done, Total int64 }
	Rebuildable bool
}

type reading struct {
	Aggregate  string
	Lag        int64
	Partitions []partition
}

// noticed is the lag from which on a stage counts as behind. Below that, it is at work.
const noticed = 100

// State is a word for how the consumer is: stopped, parked, behind or fine.
func (c *consumer) State() string {
	switch {
	case !c.Running:
		return "stopped"
	case c.Parked > 0:
		return "parked"
	case c.Lag >= noticed:
		return "behind"
	}

	return "fine"
}

// Left returns the seconds until the consumer has caught up, as text; empty if it gets no closer.
func (c *consumer) Left() string {
	if c.Rate < 1 {
		return ""
	}

	return duration(float64(c.Lag) / c.Rate)
}

// Percent returns how much of the new version is there.
func (c *consumer) Percent() int64 {
	if c.Rebuild == nil || c.Rebuild.Total == 0 {
		return 0
	}

	return 100 * c.Rebuild.Done / c.Rebuild.Total
}

// State is a word for how deciding works: stopped, behind or fine.
func (f *flow) State() string {
	switch {
	case slices.ContainsFunc(f.Partitions, func(p partition) bool { return p.Owner == "" }):
		return "stopped"
	case f.Waiting >= noticed:
		return "behind"
	}

	return "fine"
}

// Line returns the events of the last minute as the points of a line, from 0,0 to 100,20.
func (f *flow) Line() string {
	most := max(1, slices.Max(append([]int{1}, f.Minute...)))
	var b strings.Builder
	for i, n := range f.Minute {
		fmt.Fprintf(&b, "%d,%d ", i*100/max(1, len(f.Minute)-1), 19-18*n/most)
	}

	return strings.TrimSpace(b.String())
}

// lane is an aggregate type with everything that reads its events.
type lane struct {
	*flow
	Known     *aggregate
	Consumers []inLane
}

// inLane is a consumer with its lag in a lane.
type inLane struct {
	*consumer
	Here int64
}

// concern is something that needs attention, with the page that says more.
type concern struct{ State, Text, Link string }

type homeData struct {
	Known    *catalog
	Lanes    []lane
	Concerns []concern
	Problem  *problem
}

// home shows the pipeline at work, and leads to everything else that the program has.
func (c *Console) home(p *call) error {
	known, err := p.known()
	if err != nil {
		return err
	}

	d := &homeData{Known: known}
	live := 0
	if p.session.Sees("pipeline") {
		live = 2
		var all pipeline
		err = p.get("/v1/pipeline", &all)
		// no role api with it, or other policies
		if errors.As(err, &d.Problem) &&
			(d.Problem.Status == http.StatusNotFound || d.Problem.Status == http.StatusForbidden) {
			d.Problem, live = nil, 0
		} else if err != nil && d.Problem == nil {
			return err
		}

		d.draw(&all)
	}

	return p.render("home", page{Title: "Overview", Active: "home", Live: live, Data: d})
}

// draw sorts what the API reports into lanes, those of the program first.
func (d *homeData) draw(all *pipeline) {
	for i := range all.Aggregates {
		f := &all.Aggregates[i]
		l := lane{flow: f, Known: d.Known.of(f.Aggregate)}
		for j := range all.Consumers {
			for _, r := range all.Consumers[j].Reads {
				if r.Aggregate == f.Aggregate {
					l.Consumers = append(l.Consumers, inLane{&all.Consumers[j], r.Lag})
				}
			}
		}

		d.Lanes = append(d.Lanes, l)
		at := Root + "/pipeline/" + url.PathEscape(f.Aggregate) + "/commands"
		switch f.State() {
		case "stopped":
			d.Concerns = append(d.Concerns,
				concern{"stopped", "No process decides the commands of some " + f.Aggregate + " partitions", at})
		case "behind":
			d.Concerns = append(d.Concerns,
				concern{
					"behind", grouped(fmt.Sprint(f.Waiting)) + " commands wait for a decision on " + f.Aggregate,
					at,
				})
		}
	}

	slices.SortStableFunc(d.Lanes, func(a, b lane) int {
		listed := func(l lane) int { return map[bool]int{true: 0, false: 1}[l.Known != nil && l.Known.Listed] }
		return cmp.Or(cmp.Compare(listed(a), listed(b)), cmp.Compare(b.Aggregate, a.Aggregate))
	})
	for i := range all.Consumers {
		c := &all.Consumers[i]
		text := ""
		switch c.State() {
		case "stopped":
			text = c.Name + " is fed by no process"
		case "parked":
			text = fmt.Sprintf("%s has parked %d stream%s", c.Name, c.Parked, strings.Repeat("s", min(c.Parked-1, 1)))
		case "behind":
			text = c.Name + " has a consumer lag of " + grouped(fmt.Sprint(c.Lag)) + " records"
			if left := c.Left(); left != "" {
				text += ", for another " + left
			}
		default:
			continue
		}

		d.Concerns = append(d.Concerns, concern{c.State(), text, Root + "/pipeline/" + url.PathEscape(c.Name)})
	}
}

// consumerPage shows what a consumer does, and offers to repair it.
func (c *Console) consumerPage(p *call) error {
	var all pipeline
	if err := p.get("/v1/pipeline", &all); err != nil {
		return err
	}

	name := p.r.PathValue("name")
	i := slices.IndexFunc(all.Consumers, func(c consumer) bool { return c.Name == name })
	if i < 0 {
		return notFound("Nothing with this name reads events.")
	}

	return p.render("consumer", page{Title: name, Active: "home", Live: 2, Data: &all.Consumers[i]})
}

// flowPage shows how commands of an aggregate type are decided.
func (c *Console) flowPage(p *call) error {
	var all pipeline
	if err := p.get("/v1/pipeline", &all); err != nil {
		return err
	}

	name := p.r.PathValue("name")
	i := slices.IndexFunc(all.Aggregates, func(f flow) bool { return f.Aggregate == name })
	if i < 0 {
		return notFound("This type does not exist.")
	}

	return p.render("flow", page{Title: "Commands of " + name, Active: "home", Live: 2, Data: &all.Aggregates[i]})
}

// repair retries parked events, or rebuilds a read model.
func (c *Console) repair(p *call) error {
	if err := p.r.ParseForm(); err != nil {
		return badRequest("The form could not be read.")
	}

	name := p.r.PathValue("name")
	action := p.r.PathValue("action")
	if action != "retry" && action != "rebuild" {
		return notFound("This action does not exist.")
	}

	ask := url.Values{}
	for _, field := range []string{"aggregate", "stream"} {
		if v := p.r.PostForm.Get(field); v != "" {
			ask.Set(field, v)
		}
	}

	path := strings.TrimSuffix("/v1/pipeline/"+url.PathEscape(name)+"/"+action+"?"+ask.Encode(), "?")
	if _, err := p.as(http.MethodPost, path, nil, nil); err != nil {
		return err
	}

	return p.redirect(Root + "/pipeline/" + url.PathEscape(name) + "?done=" + action)
}
