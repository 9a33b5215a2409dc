package pages

import (
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// refusalsData is the data of the page of refused commands.
type refusalsData struct {
	api.RefusalList
	// Filter contains the page's parameters that are not empty.
	Filter  url.Values
	Pager   pager
	Problem *api.Problem
	Delay   *delay
	// Senders are the users whose name or address is the filter's sender. If there is only one, the page has that
	// user's commands.
	Senders []user
	// Missing is set if the page is shown instead of a stream that does not exist.
	Missing *streamData
}

// Link returns the address of the page with further parameters, which are given as pairs of names and values.
func (d *refusalsData) Link(pairs ...string) string { return linkWith("/refusals", d.Filter, pairs) }

// refusals shows the commands that were refused.
func (c *call) refusals() error {
	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	data := &refusalsData{Filter: c.filterOf("sender", "code", "aggregate", "stream", "from", "to")}
	known.splitStreamFilter(data.Filter)
	data.Delay = c.delayOf(historyConsumer) // before the list, which is then at least as new
	result := page{Title: "Refused commands", Active: "refusals", Data: data}
	err = c.searchRefusals(data)
	if errors.As(err, &data.Problem) && data.Problem.Status == http.StatusBadRequest {
		result.Status = data.Problem.Status
	} else if err != nil {
		return err
	}

	return c.render("refusals", result)
}

// splitStreamFilter replaces the name of a stream, such as order/o-1, with the filters by type and by ID. It also
// accepts the plural of a type.
func (c *catalog) splitStreamFilter(filter url.Values) {
	for _, name := range []string{"sender", "aggregate", "stream"} {
		if agg, id := c.splitStreamName(filter.Get(name)); agg != nil {
			filter.Del(name)
			filter.Set("aggregate", agg.Name)
			filter.Set("stream", id)
		}
	}

	if agg := c.findByNameOrPlural(filter.Get("aggregate")); agg != nil {
		filter.Set("aggregate", agg.Name)
	}
}

// searchRefusals loads the refusals. If the sender has none and is no principal, it may be a user's name or address.
func (c *call) searchRefusals(data *refusalsData) error {
	sender := data.Filter.Get("sender")
	err := c.loadRefusals(data, data.Filter)
	if err != nil || len(data.Items) > 0 || sender == "" || sender == "anonymous" || strings.Contains(sender, ":") {
		return err
	}

	isAddress := strings.Contains(sender, "@")
	if !c.seesUsers() {
		if isAddress {
			return invalidField("sender", "must be an ID, because you cannot look up users by their email address")
		}

		return nil
	}

	found, err := c.findUsers(sender)
	data.Senders = found.Items
	switch {
	case err != nil:
		return err
	case len(found.Items) == 0 && isAddress:
		return invalidField("sender", "is not the email address of any user")
	case len(found.Items) != 1:
		return nil
	}

	filter := maps.Clone(data.Filter)
	filter.Set("sender", "user:"+found.Items[0].ID)
	return c.loadRefusals(data, filter)
}

// loadRefusals requests the selected page of the refusals that match a filter.
func (c *call) loadRefusals(data *refusalsData, filter url.Values) error {
	params := c.pageQuery(filter)
	if err := convertTimes(params, c.zone.start, "from", "to"); err != nil {
		return err
	}

	err := c.get("/v1/refusals?"+params.Encode(), &data.RefusalList)
	data.Pager = c.pagerOf("/refusals", filter, data.Cursor)
	return err
}

// missingStream shows the refused commands of a stream that does not exist. If there are none that the user may see,
// it says that the stream has no events.
func (c *call) missingStream(agg *aggregate, id string) error {
	stream := &streamData{Aggregate: agg, ID: id}
	data := &refusalsData{Filter: url.Values{"aggregate": {agg.Name}, "stream": {id}}, Missing: stream}
	err := c.loadRefusals(data, data.Filter)
	data.Delay = c.delayOf(historyConsumer)
	switch {
	case err == nil && len(data.Items) > 0:
		return c.render("refusals", page{Title: agg.Name + "/" + id, Active: "refusals", Data: data})
	case data.Delay != nil:
		return notFound("The history does not have this stream. The stream may exist nevertheless, because the " +
			"history " + data.Delay.Condition + ".")
	}

	return c.renderMissing(stream)
}

// renderMissing shows a stream without events. It offers all of the user's commands, because the API has previews only
// for streams that exist.
func (c *call) renderMissing(stream *streamData) error {
	return c.render("missing", page{
		Title:  stream.Aggregate.Name + "/" + stream.ID,
		Active: stream.Aggregate.Plural,
		Status: http.StatusNotFound,
		Data:   stream,
	})
}
