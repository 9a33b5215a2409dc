package pages

import "github.com/cqrsflow/cqrsflow/internal/operator/jobs"

// jobReport is the result of a retry, a drop or a redo.
type jobReport struct {
	jobs.ChangeResult
	Verb string
	// TotalSkipped is the number of skipped jobs, of which Skipped may have only the first.
	TotalSkipped int
}

// jobReportPage shows the result that the address names.
func (c *call) jobReportPage() error {
	saved := c.savedReport().Jobs
	if saved == nil {
		return c.renderLostReport()
	}

	return c.render("jobchanged", page{Title: "Result of the " + saved.Verb, Active: "jobs", Data: saved})
}
