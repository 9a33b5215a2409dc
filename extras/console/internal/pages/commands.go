package pages

import (
	"encoding/json"
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// outcome shows a command and its outcome.
func (c *call) outcome() error {
	agg, id, err := c.aggregate()
	if err != nil {
		return err
	}

	command := c.r.URL.Query().Get("command")
	if command == "" {
		return c.redirect(Root + "/streams/" + agg.Name + "/" + url.PathEscape(id))
	}

	var result outcome
	path := "/v1/" + agg.Plural + "/" + url.PathEscape(id) + "/commands/" + url.PathEscape(command)
	query := url.Values{"content": {"true"}}
	if offset := c.r.URL.Query().Get("offset"); offset != "" { // selects one of the attempts with this ID
		query.Set("offset", offset)
	}

	if err := c.get(path+"?"+query.Encode(), &result); err != nil {
		return err
	}

	result.State = agg.stateWithZeros(result.State)
	if sent := result.Sent; sent != nil {
		sent.Data = agg.catalog.withZeros(agg.catalog.schemas[sent.Type], sent.Data)
	}

	return c.render("outcome", page{
		Title:  "Command",
		Active: agg.Plural,
		Data:   outcomeData{Aggregate: agg, ID: id, Outcome: &result},
	})
}

// outcome is the API's response to a command, whether it was accepted or not.
type outcome struct {
	CommandID, Outcome, Position string
	Version                      int64
	Events                       []struct {
		Type     string
		Sequence int64
		// Aggregate and Stream are set for the events of a transaction.
		Aggregate, Stream string
	}
	State json.RawMessage
	// Behind lists the read models that the request waited for, but that did not apply the command in time.
	Behind []string
	// These fields are set if the command was refused.
	Code, Title, Detail string
	Status              int
	Errors              []event.FieldError
	// Replayed is true if the command was a duplicate, and the API repeated its first response. Uncompared is true if
	// only its ID has shown that, which Detail then explains.
	Replayed, Uncompared bool
	// Sent is the command itself, if the log still contains it.
	Sent *sentCommand
}

// sentCommand is a command as its sender published it.
type sentCommand struct {
	Type, Principal, CorrelationID string
	Metadata                       map[string]string
	Time                           time.Time
	Data                           json.RawMessage
	// Withheld is the reason why the API does not show Data. It is empty if Data is shown.
	Withheld string
}

// Lines returns the command's body as lines to display.
func (s *sentCommand) Lines() []line { return plainLines(parseTree(s.Data)) }

// Lines returns the state after the command, or the state in which the command was rejected.
func (o *outcome) Lines() []line { return plainLines(parseTree(o.State).without("id", "version")) }

// outcomeData is the data of the page that shows a command. ID is the ID of the command's stream.
type outcomeData struct {
	Aggregate *aggregate
	ID        string
	Outcome   *outcome
}
