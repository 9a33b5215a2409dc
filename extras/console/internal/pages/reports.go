package pages

import (
	"crypto/rand"
	"time"
)

// report is the result of an operation, which the API returns only once. A cookie takes it to the next page, so that a
// reload of that page does not send the form again.
type report struct {
	// ID is also the parameter "result" of that page, so that no other page takes the report.
	ID string
	// User is the only user who may see the report.
	User string
	Jobs *jobReport
	Seek *seekReport
}

var reportCookie = sealedCookie[report]{name: "__Host-cqrsflow-result", lifetime: time.Hour}

// saveReport stores a report, and returns the address that shows it on a page. rows points to the report's table, which
// is shortened until it fits into the cookie.
func saveReport[Row any](c *call, path string, saved report, rows *[]Row) string {
	saved.ID, saved.User = rand.Text(), c.session.User
	for !reportCookie.set(c, saved) && len(*rows) > 0 {
		*rows = (*rows)[:len(*rows)*3/4]
	}

	return path + "?result=" + saved.ID
}

// savedReport returns the report that the request's address names, or the zero value.
func (c *call) savedReport() report {
	saved, found := reportCookie.get(c)
	if !found || saved.ID != c.r.URL.Query().Get("result") || saved.User != c.session.User {
		return report{}
	}

	return saved
}

// renderLostReport responds to the address of a report that has expired or has been replaced.
func (c *call) renderLostReport() error {
	return c.render("lostreport", page{Title: "This result is no longer available"})
}
