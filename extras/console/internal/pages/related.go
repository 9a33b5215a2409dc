package pages

import (
	"net/url"
	"strconv"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// relatedEvent is an event in the API's list of events with the same correlation ID.
type relatedEvent struct {
	streamEvent
	Aggregate, Stream, CausedBy string
	// Caused are the commands that reactors sent because of this event.
	Caused []*cause
}

// name returns the event's name, in the format of CausedBy.
func (e *relatedEvent) name() string {
	return e.Aggregate + "/" + e.Stream + "/" + strconv.FormatInt(e.Sequence, 10)
}

// cause is a command with the events that it caused.
type cause struct {
	CommandID, Aggregate, Stream, Principal string
	// Transaction is the type of a transaction, whose events can be in other streams.
	Transaction string
	Events      []*relatedEvent
}

// relatedData is the data of the page of related events. ID is their correlation ID.
type relatedData struct {
	ID       string
	Causes   []*cause
	Rejected []api.RelatedCommand
	Count    int // the number of events and rejected commands on this page
	Delay    *delay
	Pager    pager
}

// related shows everything with one correlation ID, in all streams: commands, their events, and the commands that
// reactors sent because of these events.
func (c *call) related() error {
	data := &relatedData{ID: c.r.URL.Query().Get("id"), Delay: c.delayOf(historyConsumer)}
	query := c.pageQuery(url.Values{"correlation": {data.ID}, "limit": {"200"}})

	var found struct {
		Items    []*relatedEvent
		Rejected []api.RelatedCommand `json:"refused"`
		Cursor   string
	}
	if err := c.get("/v1/events?"+query.Encode(), &found); err != nil {
		return err
	}

	data.Causes = buildCausalTree(found.Items)
	data.Rejected = found.Rejected
	data.Count = len(found.Items) + len(found.Rejected)
	data.Pager = c.pagerOf("/related", url.Values{"id": {data.ID}}, found.Cursor)
	return c.render("related", page{Title: "Related events", Active: "streams", Data: data})
}

// buildCausalTree puts events below their commands, and commands below the events that caused them. It returns the
// commands that no event in the list has caused, in the order of the events.
func buildCausalTree(events []*relatedEvent) (roots []*cause) {
	byName := make(map[string]*relatedEvent, len(events))
	for _, related := range events {
		byName[related.name()] = related
	}

	type key struct{ aggregate, stream, command string }
	commands := map[key]*cause{}
	for _, related := range events {
		commandKey := key{related.Aggregate, related.Stream, related.CausationID}
		// The API omits the transaction's stream if the user may not read it.
		if related.Transaction != nil && related.Transaction.Stream != "" {
			commandKey.aggregate = related.Transaction.Aggregate
			commandKey.stream = related.Transaction.Stream
		}

		command := commands[commandKey]
		if command == nil {
			command = &cause{
				CommandID: related.CausationID,
				Aggregate: commandKey.aggregate,
				Stream:    commandKey.stream,
				Principal: related.Principal,
			}
			if related.Transaction != nil {
				command.Transaction = related.Transaction.Type
			}

			commands[commandKey] = command
			if parent := byName[related.CausedBy]; parent != nil {
				parent.Caused = append(parent.Caused, command)
			} else {
				roots = append(roots, command)
			}
		}

		command.Events = append(command.Events, related)
	}

	return roots
}
