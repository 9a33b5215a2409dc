package pages

import (
	"html"
	"html/template"
	"regexp"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// jobReport is the result of a retry, a drop or a redo.
type jobReport struct {
	jobs.ChangeResult
	Verb string
	// TotalSkipped is the number of skipped jobs, of which Skipped may have only the first.
	TotalSkipped int
}

// jobReportData is the data of the page of a jobReport.
type jobReportData struct {
	*jobReport
	zone zone
}

// jobReportPage shows the result that the address names.
func (c *call) jobReportPage() error {
	saved := c.savedReport().Jobs
	if saved == nil {
		return c.renderLostReport()
	}

	data := jobReportData{jobReport: saved, zone: c.zone}
	return c.render("jobchanged", page{Title: "Result of the " + saved.Verb, Active: "jobs", Data: data})
}

// citedAction matches the result of jobs.Action.String. Its groups are the verb, the user, the rest of the author, and
// the time.
var citedAction = regexp.MustCompile("`([^`]+)` by " +
	`(user:[^\s&]+)?(.*?) at (\d{4}-\d\d-\d\dT[\d:]{8}(?:Z|[+-][\d:]{5}))`)

// Explain renders the reason why a job was skipped. An operation in it gets its user's name, and the page's zone.
func (d jobReportData) Explain(reason string) template.HTML {
	text := citedAction.ReplaceAllStringFunc(html.EscapeString(reason), func(cited string) string {
		match := citedAction.FindStringSubmatch(cited)
		at, err := time.Parse(time.RFC3339, match[4])
		if err != nil {
			return cited
		}

		author := string(personLink(match[2])) + match[3]
		return "<code>" + match[1] + "</code> by " + author + " at " + string(d.zone.element(at, time.DateTime))
	})
	return template.HTML(text) //nolint:gosec // The reason is escaped.
}
