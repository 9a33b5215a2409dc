package pages

import (
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// refusalsData is the data of the page of refused commands.
type refusalsData struct {
	api.RefusalList
	// Filter contains the page's parameters that are not empty.
	Filter url.Values
	// IsMissing is true if the page is shown instead of a stream that does not exist.
	IsMissing bool
}

// Link returns the address of the page with further parameters, which are given as pairs of names and values.
func (d *refusalsData) Link(pairs ...string) string { return linkWith("/refusals", d.Filter, pairs) }

// linkWith returns the address of a page with a filter, but without its cursor, and with further parameters.
func linkWith(path string, filter url.Values, pairs []string) string {
	params := maps.Clone(filter)
	params.Del("cursor")
	for pair := range slices.Chunk(pairs, 2) {
		params.Set(pair[0], pair[1])
	}

	return Root + path + "?" + params.Encode()
}

// refusals shows the commands that were refused.
func (c *call) refusals() error {
	data := &refusalsData{Filter: url.Values{}}
	for _, name := range []string{"sender", "code", "aggregate", "stream", "from", "to", "cursor"} {
		if value := strings.TrimSpace(c.r.URL.Query().Get(name)); value != "" {
			data.Filter.Set(name, value)
		}
	}

	if err := c.loadRefusals(data); err != nil {
		return err
	}

	return c.render("refusals", page{Title: "Refused commands", Active: "refusals", Data: data})
}

func (c *call) loadRefusals(data *refusalsData) error {
	const layoutOfInput = "2006-01-02T15:04"
	params := maps.Clone(data.Filter)
	for _, name := range []string{"from", "to"} {
		if limit, err := time.Parse(layoutOfInput, params.Get(name)); err == nil {
			params.Set(name, limit.Format(time.RFC3339))
		}
	}

	return c.get("/v1/refusals?"+params.Encode(), &data.RefusalList)
}

// missingStream shows the refused commands of a stream that does not exist. It returns notFoundErr if there are none
// that the user may see.
func (c *call) missingStream(agg *aggregate, id string, notFoundErr error) error {
	data := &refusalsData{Filter: url.Values{"aggregate": {agg.Name}, "stream": {id}}, IsMissing: true}
	if err := c.loadRefusals(data); err != nil || len(data.Items) == 0 {
		return notFoundErr
	}

	return c.render("refusals", page{Title: agg.Name + "/" + id, Active: "refusals", Data: data})
}
