package pages

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// findData is the data of the page with what the search box has found.
type findData struct {
	Text    string
	Streams []string // as type/id
	// Related is true if events have the text as their correlation ID, or belong to the command with that ID.
	Related bool
	// Lists have the streams that contain the words.
	Lists []*listData
}

// find looks for a text as the name of a collection, the ID of a stream, of a command or of a conversation, and as
// words. If it can only be one thing, it leads there at once.
func (c *Console) find(p *call) error {
	text := strings.TrimSpace(p.r.URL.Query().Get("q"))
	if text == "" {
		return p.redirect(Root + "/")
	}

	known, err := p.known()
	if err != nil {
		return err
	}

	kind, id, named := strings.Cut(text, "/")
	for _, a := range known.Aggregates {
		switch {
		case named && id != "" && (kind == a.Name || kind == a.Plural):
			return p.redirect(Root + "/streams/" + a.Name + "/" + url.PathEscape(id))
		case a.Listed && (strings.EqualFold(text, a.Name) || strings.EqualFold(text, a.Plural)):
			return p.redirect(Root + "/lists/" + a.Name)
		}
	}

	d := &findData{Text: text}
	there := make([]bool, len(known.Aggregates))
	lists := make([]*listData, len(known.Aggregates))
	parts := []func(*call) error{func(p *call) error {
		var found struct{ Items, Refused []struct{} }
		err := optional(p.get("/v1/events?"+url.Values{"correlation": {text}, "limit": {"1"}}.Encode(), &found))
		d.Related = len(found.Items)+len(found.Refused) > 0
		return err
	}}
	for i := range known.Aggregates {
		a := &known.Aggregates[i]
		if event.CheckStreamID(event.StreamID(text)) == nil {
			parts = append(parts, func(p *call) error {
				path := "/v1/" + a.Plural + "/" + url.PathEscape(text)
				if !a.Shown {
					path += "/events?limit=1"
				}

				var body []byte
				err := optional(p.get(path, &body))
				there[i] = body != nil
				return err
			})
		}

		if a.Listed && slices.ContainsFunc(a.Filters, func(f filter) bool { return f.Name == "q" }) {
			parts = append(parts, func(p *call) error {
				l := newList(a)
				l.Values.Set("q", text)
				err := optional(p.get("/v1/"+a.Plural+"?"+url.Values{"q": {text}, "limit": {"5"}}.Encode(),
					&l.listAnswer))
				l.fill()
				lists[i] = l
				return err
			})
		}
	}

	if err := p.together(parts...); err != nil {
		return err
	}

	for i, a := range known.Aggregates {
		if there[i] {
			d.Streams = append(d.Streams, a.Name+"/"+text)
		}
		if lists[i] != nil && len(lists[i].Rows) > 0 {
			d.Lists = append(d.Lists, lists[i])
		}
	}

	switch {
	case len(d.Streams) == 1 && !d.Related:
		return p.redirect(Root + "/streams/" + d.Streams[0])
	case len(d.Streams) == 0 && d.Related:
		return p.redirect(Root + "/related?" + url.Values{"id": {text}}.Encode())
	}

	return p.render("find", page{Title: fmt.Sprintf("“%s”", text), Data: d})
}
