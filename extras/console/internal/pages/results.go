package pages

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// The values of the parameter "done" of a stream's page, which say what the user's command has done.
const (
	doneSent     = "sent"
	doneRepeated = "repeated"
	doneNothing  = "nothing"
)

// resultAddress returns the address of a stream's page that confirms an accepted command.
func resultAddress(agg *aggregate, id string, result *outcome) string {
	done := doneSent
	if result.Replayed {
		done = doneRepeated
	} else if len(result.Events) == 0 {
		done = doneNothing
	}

	query := url.Values{"version": {strconv.FormatInt(result.Version, 10)}, "done": {done}}
	if agg.Name == experimentAggregate {
		return Root + "/experiments/" + url.PathEscape(id) + "?" + query.Encode()
	}

	return Root + "/streams/" + agg.Name + "/" + url.PathEscape(id) + "?" + query.Encode()
}

// confirmation is an accepted command that the address of a stream's page names.
type confirmation struct {
	text string
	// version is the stream's version after the command.
	version int64
}

// confirmation returns the command that the page confirms, or nil.
func (c *call) confirmation() *confirmation {
	query := c.r.URL.Query()
	text := map[string]string{
		doneSent:     "The command was accepted.",
		doneRepeated: "The command had already been accepted, so nothing more was recorded.",
		doneNothing:  "The command was accepted, but there was nothing to do.",
	}[query.Get("done")]
	version, err := strconv.ParseInt(query.Get("version"), 10, 64)
	if text == "" || err != nil {
		return nil
	}

	return &confirmation{text: text, version: version}
}

// above returns the message above a state with the given version. It is empty if there is no confirmation.
func (f *confirmation) above(shown int64) string {
	switch {
	case f == nil:
		return ""
	case shown < f.version:
		return f.text + " This page does not show its result yet, because the read model is behind."
	case shown > f.version:
		return f.text + " The stream has changed again since then."
	}

	return f.text + " This is the result."
}

// isUnread reports whether a stream cannot be found although the page confirms a command.
func (f *confirmation) isUnread(failure *api.Problem) bool {
	return f != nil && failure != nil && failure.Status == http.StatusNotFound
}

// renderUnread confirms a command whose stream the read model does not have.
func (c *call) renderUnread(agg *aggregate, id string) error {
	return c.render("unread", page{
		Title:  agg.Name + "/" + id,
		Active: agg.Plural,
		Live:   liveInterval,
		Done:   c.confirmation().text,
	})
}
