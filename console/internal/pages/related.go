package pages

import (
	"net/url"
	"strconv"
	"time"
)

// relatedEvent is an event in the API's list of events with the same correlation ID.
type relatedEvent struct {
	streamEvent
	Aggregate, Stream, CausedBy string
	// Caused are the commands that reactors sent because of this event.
	Caused []*cause
}

// name returns the event's name, as CausedBy has it.
func (e *relatedEvent) name() string {
	return e.Aggregate + "/" + e.Stream + "/" + strconv.FormatInt(e.Sequence, 10)
}

// cause is a command with its events.
type cause struct {
	CommandID, Aggregate, Stream, Principal string
	// Transaction is the type of a transaction, whose events can be in other streams.
	Transaction string
	Events      []*relatedEvent
}

type relatedData struct {
	ID       string
	Causes   []*cause
	Refused  []refusedCommand
	Count    int
	Next     string // the cursor of the next page
	Continue bool   // this is not the first page
}

// refusedCommand is a refused command to any stream.
type refusedCommand struct {
	Aggregate, Stream, CommandID, Code, Detail string
	Time                                       time.Time
}

// related shows everything with one correlation ID, in all streams: commands, their events, and the commands that
// reactors sent because of these.
func (c *Console) related(p *call) error {
	q := p.r.URL.Query()
	d := &relatedData{ID: q.Get("id"), Continue: q.Get("cursor") != ""}
	ask := url.Values{"correlation": {d.ID}, "limit": {"200"}}
	if d.Continue {
		ask.Set("cursor", q.Get("cursor"))
	}

	var found struct {
		Items   []*relatedEvent
		Refused []refusedCommand
		Cursor  string
	}
	if err := p.get("/v1/events?"+ask.Encode(), &found); err != nil {
		return err
	}

	d.Causes = chain(found.Items)
	d.Refused = found.Refused
	d.Count = len(found.Items) + len(found.Refused)
	d.Next = found.Cursor
	return p.render("related", page{Title: "Related events", Active: "streams", Data: d})
}

// chain puts events below their commands, and commands below the events that caused them. It returns the commands that
// no event in the list has caused, in the order of the events.
func chain(events []*relatedEvent) (first []*cause) {
	byName := make(map[string]*relatedEvent, len(events))
	for _, e := range events {
		byName[e.name()] = e
	}

	type key struct{ aggregate, stream, command string }
	commands := map[key]*cause{}
	for _, e := range events {
		k := key{e.Aggregate, e.Stream, e.CausationID}
		// the API leaves out a subject that the user may not read
		if e.Transaction != nil && e.Transaction.Stream != "" {
			k.aggregate = e.Transaction.Aggregate
			k.stream = e.Transaction.Stream
		}

		command := commands[k]
		if command == nil {
			command = &cause{CommandID: e.CausationID, Aggregate: k.aggregate, Stream: k.stream, Principal: e.Principal}
			if e.Transaction != nil {
				command.Transaction = e.Transaction.Type
			}

			commands[k] = command
			if by := byName[e.CausedBy]; by != nil {
				by.Caused = append(by.Caused, command)
			} else {
				first = append(first, command)
			}
		}

		command.Events = append(command.Events, e)
	}

	return first
}
