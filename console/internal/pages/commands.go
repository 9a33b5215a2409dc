package pages

import (
	"encoding/json"
	"net/url"
	"time"
)

// outcome shows a command and its outcome.
func (c *Console) outcome(p *call) error {
	a, id, err := p.aggregate()
	if err != nil {
		return err
	}

	command := p.r.URL.Query().Get("command")
	if command == "" {
		return p.redirect(Root + "/streams/" + a.Name + "/" + url.PathEscape(id))
	}

	var o outcome
	if err := p.get("/v1/"+a.Plural+"/"+url.PathEscape(id)+"/commands/"+url.PathEscape(command)+"?content=true",
		&o); err != nil {
		return err
	}

	return p.render("outcome", page{
		Title:  "Command",
		Active: a.Plural,
		Data:   outcomeData{Aggregate: a, ID: id, Outcome: &o},
	})
}

// outcome is the API's answer to a command, whether it was accepted or not.
type outcome struct {
	CommandID, Outcome, Position string
	Version                      int64
	Events                       []struct {
		Type     string
		Sequence int64
		// Aggregate and Stream are set for the events of a transaction.
		Aggregate, Stream string
	}
	State  json.RawMessage
	Behind []string
	// These are set if it was not accepted.
	Code, Title, Detail string
	Status              int
	Errors              []fieldError
	Replayed            bool `json:"-"`
	// Sent is the command itself, if the log still has it.
	Sent *sent
}

// sent is a command as its sender published it.
type sent struct {
	Type, Principal, CorrelationID string
	Time                           time.Time
	Data                           json.RawMessage
}

// Lines returns the command's body.
func (s *sent) Lines() []line { return plainLines(parseTree(s.Data)) }

// Lines returns the state after the command, or the one in which it was refused.
func (o *outcome) Lines() []line { return plainLines(parseTree(o.State).without("id", "version")) }

type outcomeData struct {
	Aggregate *aggregate
	ID        string
	Outcome   *outcome
}
