package pages

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
)

// findData is the data of the search results page.
type findData struct {
	Text    string
	Streams []string // the streams whose ID is the text, such as order/o-1
	// Consumer is the consumer whose name is the text, or nil.
	Consumer *consumer
	// Related is true if events have the text as their correlation ID, or belong to the command with that ID.
	Related bool
	// Lists contain the streams that match the words.
	Lists []*listData
	// Users are those whose ID, name or address matches. AreUsersUnknown is true if that search has failed.
	Users           userList
	AreUsersUnknown bool
	Delay           *delay
}

// find searches for a text as the name of a list or a consumer, a stream ID, a command ID, a correlation ID, a user,
// and as words. If the text has only one match, find redirects to that match.
func (c *call) find() error {
	text := strings.TrimSpace(c.r.URL.Query().Get("q"))
	if text == "" {
		return c.redirect(Root + "/")
	}

	known, err := c.loadCatalog()
	if err != nil {
		return err
	}

	if agg, id := known.splitStreamName(text); agg != nil {
		return c.redirect(Root + "/streams/" + agg.Name + "/" + url.PathEscape(id))
	}
	if agg := known.findByNameOrPlural(text); agg != nil && agg.HasList {
		return c.redirect(Root + "/lists/" + agg.Name)
	}

	data := &findData{Text: text}
	streamExists := make([]bool, len(known.Aggregates))
	lists := make([]*listData, len(known.Aggregates))
	// The first searches look for related events, users and consumers. The loop adds those in each aggregate type.
	searches := []func(*call) error{func(c *call) error {
		var found struct {
			Items    []struct{}
			Rejected []struct{} `json:"refused"`
		}
		query := url.Values{"correlation": {text}, "limit": {"1"}}
		err := ignoreRejection(c.get("/v1/events?"+query.Encode(), &found))
		data.Related = len(found.Items)+len(found.Rejected) > 0
		return err
	}, data.loadUsers, data.loadConsumer}
	for i := range known.Aggregates {
		agg := &known.Aggregates[i]
		if event.CheckStreamID(event.StreamID(text)) == nil {
			searches = append(searches, func(c *call) error {
				path := "/v1/" + agg.Plural + "/" + url.PathEscape(text)
				if !agg.HasStateEndpoint {
					path += "/events?limit=1"
				}

				var body []byte
				err := ignoreRejection(c.get(path, &body))
				streamExists[i] = body != nil
				return err
			})
		}

		if agg.HasList && agg.HasSearch() {
			searches = append(searches, func(c *call) error {
				list := newList(agg)
				list.Values.Set("q", text)
				query := url.Values{"q": {text}, "limit": {"5"}}
				err := ignoreRejection(c.get("/v1/"+agg.Plural+"?"+query.Encode(), &list.listResponse))
				list.buildRows()
				lists[i] = list
				return err
			})
		}
	}

	if err := c.concurrently(searches...); err != nil {
		return err
	}

	for i, agg := range known.Aggregates {
		if streamExists[i] {
			data.Streams = append(data.Streams, agg.Name+"/"+text)
		}
		if lists[i] != nil && len(lists[i].Rows) > 0 {
			data.Lists = append(data.Lists, lists[i])
		}
	}

	switch users := data.Users.Items; {
	case data.Consumer != nil && len(users)+len(data.Streams)+len(data.Lists) == 0 && !data.Related:
		return c.redirect(data.Consumer.Path())
	case data.Consumer != nil: // The page lists it with the other matches.
	case len(users) == 1 && len(data.Streams) == 0 && len(data.Lists) == 0 && !data.Related:
		return c.redirect(Root + "/users/" + url.PathEscape(users[0].ID))
	case len(users) > 0: // The page lists them with the other matches.
	case len(data.Streams) == 1 && !data.Related:
		return c.redirect(Root + "/streams/" + data.Streams[0])
	case len(data.Streams) == 0 && data.Related:
		return c.redirect(Root + "/related?" + url.Values{"id": {text}}.Encode())
	case len(data.Streams) == 0 && len(data.Lists) == 0 && c.session.SeesRefusals():
		refused := &refusalsData{Filter: url.Values{"stream": {text}}}
		if c.loadRefusals(refused, refused.Filter) == nil && len(refused.Items) > 0 {
			return c.redirect(refused.Link())
		}
	}

	data.Delay = c.delayOf(historyConsumer)
	return c.render("find", page{Title: fmt.Sprintf("“%s”", text), Data: data})
}

// loadUsers searches the users. The other results are also useful without them, so a problem of the API is no error.
func (d *findData) loadUsers(c *call) (err error) {
	if c.seesUsers() {
		d.Users, err = c.findUsers(d.Text)
		d.AreUsersUnknown = err != nil
	}

	return nil
}

// loadConsumer looks for a consumer. The other results are also useful without it, so a problem of the API is no error.
func (d *findData) loadConsumer(c *call) error {
	if !c.session.Sees("pipeline") { // Each denied request would add a line to the audit log.
		return nil
	}

	if status, err := callOptional(c, operatorapi.Status, operatorapi.None{}); err == nil {
		d.Consumer = consumerNamed(status.Consumers, d.Text)
	}

	return nil
}
