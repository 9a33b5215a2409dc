package pages

import (
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// operationsData is the data of the page of operations.
type operationsData struct {
	jobs.ActionPage
	Consumer string
}

// operations shows what operators have asked for, the latest first.
func (c *call) operations() error {
	data := &operationsData{Consumer: strings.TrimSpace(c.r.URL.Query().Get("consumer"))}
	query := c.pageQuery()
	if data.Consumer != "" {
		query.Set("consumer", data.Consumer)
	}

	if err := c.get("/v1/pipeline/operations?"+query.Encode(), &data.ActionPage); err != nil {
		return err
	}

	return c.render("operations", page{Title: "Operations", Active: "jobs", Data: data})
}
