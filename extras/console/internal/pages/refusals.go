package pages

import (
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// refusalsData is the data of the page of refused commands.
type refusalsData struct {
	api.RefusalList
	// Filter contains the page's parameters that are not empty.
	Filter url.Values
	Pager  pager
	// IsMissing is true if the page is shown instead of a stream that does not exist.
	IsMissing bool
}

// Link returns the address of the page with further parameters, which are given as pairs of names and values.
func (d *refusalsData) Link(pairs ...string) string { return linkWith("/refusals", d.Filter, pairs) }

// refusals shows the commands that were refused.
func (c *call) refusals() error {
	data := &refusalsData{Filter: c.filterOf("sender", "code", "aggregate", "stream", "from", "to")}
	if err := c.loadRefusals(data); err != nil {
		return err
	}

	return c.render("refusals", page{Title: "Refused commands", Active: "refusals", Data: data})
}

func (c *call) loadRefusals(data *refusalsData) error {
	const layoutOfInput = "2006-01-02T15:04"
	params := c.pageQuery(data.Filter)
	for _, name := range []string{"from", "to"} {
		if limit, err := time.Parse(layoutOfInput, params.Get(name)); err == nil {
			params.Set(name, limit.Format(time.RFC3339))
		}
	}

	err := c.get("/v1/refusals?"+params.Encode(), &data.RefusalList)
	data.Pager = c.pagerOf("/refusals", data.Filter, data.Cursor)
	return err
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
