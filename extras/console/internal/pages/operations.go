package pages

import "github.com/cqrsflow/cqrsflow/internal/operator/jobs"

// operationsData is the data of the page of operations.
type operationsData struct {
	jobs.ActionPage
	Consumer string
	Pager    pager
}

// operations shows what operators have asked for, the latest first.
func (c *call) operations() error {
	filter := c.filterOf("consumer")
	data := &operationsData{Consumer: filter.Get("consumer")}
	query := c.pageQuery(filter)
	if err := c.get("/v1/pipeline/operations?"+query.Encode(), &data.ActionPage); err != nil {
		return err
	}

	data.Pager = c.pagerOf("/operations", filter, data.Cursor)
	return c.render("operations", page{Title: "Operations", Active: "jobs", Data: data})
}
