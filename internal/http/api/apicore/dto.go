package apicore

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Event is an event of a stream.
type Event struct {
	ID            string          `json:"id" doc:"Stream ID and sequence."`
	Type          string          `json:"type" doc:"The type of data. Without any, it is retired (such events mean nothing any more) or unreadable (see problem)."`
	Recorded      string          `json:"recordedType,omitempty" doc:"The type that the event was recorded as, if that is another: because data has been upcast, or is null."`
	Sequence      int64           `json:"sequence" doc:"Version of the stream after the event, from 1."`
	Time          string          `json:"time" format:"date-time" doc:"When the event happened."`
	RecordedTime  string          `json:"recordedTime" format:"date-time" doc:"When it was appended."`
	CausationID   string          `json:"causationId,omitempty" doc:"ID of the command that caused it."`
	CorrelationID string          `json:"correlationId,omitempty"`
	Principal     string          `json:"principal,omitempty" doc:"Who sent the command."`
	Assignment    *Assignment     `json:"assignment,omitempty" doc:"The variant of an experiment that decided the command, if there was one."`
	Transaction   *Transaction    `json:"transaction,omitempty" doc:"The command, if it was a transaction. All its events have the same position."`
	Position      string          `json:"position" doc:"What to send as Cqrs-After." example:"order/3@1024"`
	Data          json.RawMessage `json:"data" doc:"The event's body."`
	Problem       *Problem        `json:"problem,omitempty" doc:"Why this version of the server cannot read the event."`
}

// The types of events without data.
const (
	TypeRetired    = "retired"
	TypeUnreadable = "unreadable"
)

// Transaction is a command that may have changed several streams.
type Transaction struct {
	Type      string `json:"type" example:"school.v1.Enrol"`
	Aggregate string `json:"aggregate,omitempty" doc:"The type of its subject, the stream that it was sent to; absent if the caller may not know it." example:"student"`
	Stream    string `json:"stream,omitempty" doc:"The ID of its subject. Its outcome there lists all its events." example:"s-1"`
}

// StreamState is another stream of a transaction.
type StreamState struct {
	Aggregate string          `json:"aggregate" example:"course"`
	Stream    string          `json:"stream" example:"c-1"`
	State     json.RawMessage `json:"state" doc:"Its state, with the ID and the version."`
}

// Assignment is the variant of an experiment that decided a command.
type Assignment struct {
	Experiment string `json:"experiment" doc:"The experiment." example:"shipping"`
	Variant    string `json:"variant" example:"v2"`
	Unit       string `json:"unit,omitempty" doc:"The customer, stream or user that sees the variant." example:"ada"`
}

// AssignmentOf parses a record's assignment; nil if it has none.
func AssignmentOf(text string) *Assignment {
	a, ok := event.ParseAssignment(text)
	if !ok {
		return nil
	}

	return &Assignment{Experiment: a.Experiment, Variant: a.Variant, Unit: a.Unit}
}

// EventRef names an event that a command appended.
type EventRef struct {
	Type      string `json:"type" example:"order.v1.OrderPlaced"`
	Sequence  int64  `json:"sequence" doc:"Version of the stream after the event."`
	Aggregate string `json:"aggregate,omitempty" doc:"The type of the event's stream; only for the events of a transaction." example:"order"`
	Stream    string `json:"stream,omitempty" doc:"The ID of the event's stream; only for the events of a transaction." example:"o-1"`
}

// Accepted is the answer to an accepted command.
type Accepted struct {
	CommandID string          `json:"commandId"`
	Outcome   string          `json:"outcome" enum:"accepted"`
	Version   int64           `json:"version" doc:"Version of the aggregate after the command."`
	Position  string          `json:"position,omitempty" doc:"What to send as Cqrs-After." example:"order/3@1024"`
	Events    []EventRef      `json:"events" doc:"The events that were appended; empty if there was nothing to do. Those in other streams are listed only if the caller may read these." nullable:"false"`
	State     json.RawMessage `json:"state" doc:"State of the aggregate after the command; null if the caller may not read it, and with Prefer: return=minimal. A state that is too large for Kafka (processor.event_bytes, 900 KiB by default) is read from the history, and is null if that is late."`
	Streams   []StreamState   `json:"streams,omitempty" doc:"The other streams that a transaction has commanded, as far as the caller may read them."`
	Awaited   *Awaited        `json:"awaited,omitempty" doc:"The event that Cqrs-Await has waited for."`
	Sent      *Sent           `json:"sent,omitempty" doc:"The command itself, where content=true asked for it."`
	Behind    []string        `json:"behind,omitempty" doc:"Those of Cqrs-Wait-For that did not apply the command in time." enum:"sql,search,history"`
	Status    int             `json:"status,omitempty" doc:"The HTTP status code; only in answers to batches."`
}

// Sent is a command as its sender published it.
type Sent struct {
	Type          string          `json:"type" example:"order.v1.ShipOrder"`
	Time          string          `json:"time" format:"date-time" doc:"When it was published."`
	Principal     string          `json:"principal,omitempty" doc:"Who sent it." example:"user:u-1"`
	CorrelationID string          `json:"correlationId,omitempty"`
	Data          json.RawMessage `json:"data" doc:"Its body."`
}

// Awaited is an event that followed from a command, in the same stream or in another one.
type Awaited struct {
	Aggregate string          `json:"aggregate" doc:"The type of the event's stream." example:"customer"`
	Stream    string          `json:"stream" doc:"The ID of the event's stream." example:"ada"`
	Type      string          `json:"type" example:"order.v1.OrderPlaced"`
	Sequence  int64           `json:"sequence" doc:"Version of the stream after the event."`
	Position  string          `json:"position" doc:"What to send as Cqrs-After to see the event; Cqrs-Position includes it." example:"customer/3@1024"`
	Data      json.RawMessage `json:"data" doc:"The event's body; null if the caller may not see the history of its stream."`
	State     json.RawMessage `json:"state" doc:"State of that stream after the event's command; null with Prefer: return=minimal."`
}

// Null is the state of an aggregate that does not exist, or that the caller may not read.
var Null = json.RawMessage("null")

// StateJSON renders what the outside sees of an aggregate's state (aggregates.Type's View), with the ID and the
// version; null at version 0, and for a stream that is not shown. Rows of lists look the same, so that tools can
// compare the two.
func StateJSON(t *aggregates.Type, id event.StreamID, v event.Version, state any) (json.RawMessage, error) {
	if v == 0 {
		return Null, nil
	}

	view := t.View(state)
	if view == nil {
		return Null, nil
	}

	body, err := t.Codec.JSON(view)
	if err != nil {
		return nil, fmt.Errorf("state of %s/%s: %w", t.Name, id, err)
	}

	return WithIdentity(id, v, body), nil
}

// WithIdentity puts the ID and the version before the fields of a state.
func WithIdentity(id event.StreamID, v event.Version, body []byte) json.RawMessage {
	out := []byte(`{"id":"` + string(id) + `","version":`) // nothing in a stream ID needs escaping
	out = strconv.AppendInt(out, int64(v), 10)
	rest := body[1:] // after the {
	if len(rest) > 1 {
		out = append(out, ',')
	}

	return append(out, rest...)
}

// FormatTime formats a time with microseconds, the precision of the read models, so that an order looks the same
// wherever it comes from.
func FormatTime(t time.Time) string {
	return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
}

// EventOf renders an event. An event that cannot be read gets a Problem, so that the others can still be shown.
func EventOf(t *aggregates.Type, e *readstore.Event) Event {
	out := Event{
		ID:            e.ID(),
		Sequence:      int64(e.Version),
		Time:          FormatTime(e.Time),
		RecordedTime:  FormatTime(e.RecordedTime),
		CausationID:   e.CausationID,
		CorrelationID: e.CorrelationID,
		Principal:     e.Principal,
		Assignment:    AssignmentOf(e.Variant),
		Position:      e.Position().String(),
		Data:          Null,
	}
	if tx := e.Transaction; tx.Type != "" {
		out.Transaction = &Transaction{Type: tx.Type, Aggregate: tx.Aggregate, Stream: string(tx.Stream)}
	}

	out.Type, out.Recorded = TypeUnreadable, e.Type
	if e.Err != nil {
		out.Problem = NewProblem(CodeUndecodable,
			fmt.Sprintf("This version of the server cannot read the event, which has the type %s.", e.Type))
		return out
	}

	if e.Body == nil {
		out.Type = TypeRetired
		return out
	}

	data, err := t.Codec.JSON(e.Body)
	if err != nil {
		out.Problem = NewProblem(CodeUndecodable,
			fmt.Sprintf("The event, which has the type %s, has a value that JSON cannot express.", e.Type))
		return out
	}

	out.Type = schemas.Name(e.Body.(proto.Message))
	out.Data = data
	if out.Type == e.Type {
		out.Recorded = ""
	}

	return out
}

// UnsuccessfulCommand is a refused command.
type UnsuccessfulCommand struct {
	Stream    string    `json:"stream"`
	CommandID string    `json:"commandId"`
	Command   string    `json:"command,omitempty" example:"order.v1.ShipOrder"`
	Code      string    `json:"code" example:"order_not_paid"`
	Detail    string    `json:"detail,omitempty"`
	Time      time.Time `json:"time"`
}

// UnsuccessfulCommandOf returns the Refusal for the outcome of a refused command.
func UnsuccessfulCommandOf(o *event.Outcome) UnsuccessfulCommand {
	return UnsuccessfulCommand{
		Stream:    string(o.Stream),
		CommandID: o.CommandID,
		Command:   o.Command,
		Code:      o.Code,
		Detail:    o.Message,
		Time:      o.RecordedTime.UTC(),
	}
}
