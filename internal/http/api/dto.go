package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Event is an event of a stream.
type Event struct {
	ID            string            `json:"id" doc:"Stream ID and sequence."`
	Type          string            `json:"type" doc:"The type of data. If data is null, the type is retired (the event no longer has any effect) or unreadable (see problem)."`
	Recorded      string            `json:"recordedType,omitempty" doc:"The type with which the event was recorded. Present only if it differs from type, because data has been upcast or is null."`
	Sequence      int64             `json:"sequence" doc:"Version of the stream after the event, from 1."`
	Time          string            `json:"time" format:"date-time" doc:"When the event happened."`
	RecordedTime  string            `json:"recordedTime" format:"date-time" doc:"When the event was appended."`
	CausationID   string            `json:"causationId,omitempty" doc:"ID of the command that caused it."`
	CorrelationID string            `json:"correlationId,omitempty"`
	Principal     string            `json:"principal,omitempty" doc:"The sender of the command."`
	Metadata      map[string]string `json:"metadata,omitempty" doc:"The metadata of the command, as its sender has set it."`
	Assignment    *Assignment       `json:"assignment,omitempty" doc:"The variant of an experiment that decided the command, if there was one."`
	Transaction   *Transaction      `json:"transaction,omitempty" doc:"The command, if it was a transaction. All its events have the same position."`
	Position      string            `json:"position" doc:"The position to send in the header Cqrs-After." example:"order/3@1024"`
	Data          json.RawMessage   `json:"data" doc:"The event's body."`
	Problem       *Problem          `json:"problem,omitempty" doc:"Why this version of the server cannot read the event."`
}

// The values of Event.Type for events without data. A retired event has a type that the application no longer uses.
// An unreadable event cannot be decoded or rendered by this version of the server.
const (
	TypeRetired    = "retired"
	TypeUnreadable = "unreadable"
)

// Transaction is a command that may have changed several streams.
type Transaction struct {
	Type      string `json:"type" example:"school.v1.Enrol"`
	Aggregate string `json:"aggregate,omitempty" doc:"The aggregate type of the target, which is the stream that the transaction was sent to. Absent if the caller may not see the target." example:"student"`
	Stream    string `json:"stream,omitempty" doc:"The ID of the target. The outcome in that stream lists all events of the transaction." example:"s-1"`
}

// StreamState is the state of a stream that a transaction used, other than the stream that it was sent to.
type StreamState struct {
	Aggregate string          `json:"aggregate" example:"course"`
	Stream    string          `json:"stream" example:"c-1"`
	State     json.RawMessage `json:"state" doc:"The state of the stream, with the ID and the version."`
}

// Assignment is the variant of an experiment that decided a command.
type Assignment struct {
	Experiment string `json:"experiment" doc:"The experiment." example:"shipping"`
	Variant    string `json:"variant" example:"v2"`
	Unit       string `json:"unit,omitempty" doc:"The customer, stream or user that sees the variant." example:"ada"`
}

// AssignmentOf parses the Variant field of an event or an outcome. It returns nil if no variant was assigned.
func AssignmentOf(text string) *Assignment {
	a, ok := wire.ParseAssignment(text)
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

// Accepted is the response to an accepted command.
type Accepted struct {
	CommandID  string          `json:"commandId"`
	Outcome    string          `json:"outcome" enum:"accepted"`
	Replayed   bool            `json:"replayed,omitempty" doc:"True if a command with this ID had already been accepted. This request was not executed, and the events are those of the earlier command."`
	Uncompared bool            `json:"uncompared,omitempty" doc:"True if the repetition was recognized only by its ID, as after a restore of personal data. The accepted command may differ from the one in this request."`
	Detail     string          `json:"detail,omitempty" doc:"Explains uncompared to people."`
	Version    int64           `json:"version" doc:"Version of the aggregate after the command."`
	Position   string          `json:"position,omitempty" doc:"The position to send in the header Cqrs-After." example:"order/3@1024"`
	Events     []EventRef      `json:"events" doc:"The events that were appended; empty if there was nothing to do. Events in other streams are listed only if the caller may read those streams. If that permission depends on their states, the response to a command needs Prefer: return=all-states to list them." nullable:"false"`
	State      json.RawMessage `json:"state" doc:"State of the aggregate after the command; null if the caller may not read it, and with Prefer: return=minimal. A state that is too large for Kafka (processor.event_bytes, 900 KiB by default) is read from the history, and is null if the history does not catch up in time."`
	Streams    []StreamState   `json:"streams,omitempty" doc:"The other streams of a transaction; only with Prefer: return=all-states. Streams that the caller may not read are omitted."`
	Awaited    *Awaited        `json:"awaited,omitempty" doc:"The event that Cqrs-Await has waited for."`
	Sent       *Sent           `json:"sent,omitempty" doc:"The command itself, if the request has content=true."`
	Behind     []string        `json:"behind,omitempty" doc:"The read models in Cqrs-Wait-For that did not apply the command in time." enum:"sql,search,history"`
	Status     int             `json:"status,omitempty" doc:"The HTTP status code; only in responses to batches."`

	StateOmitted bool `json:"stateOmitted,omitempty" doc:"True if the state is null because the states of a batch exceed 16 MiB. The last line of each stream still has its state."`
}

// Sent is a command as its sender published it.
type Sent struct {
	Type          string            `json:"type" example:"order.v1.ShipOrder"`
	Time          string            `json:"time" format:"date-time" doc:"When the command was published."`
	Principal     string            `json:"principal,omitempty" doc:"The sender of the command." example:"user:u-1"`
	CorrelationID string            `json:"correlationId,omitempty"`
	Metadata      map[string]string `json:"metadata,omitempty" doc:"The metadata of the command, as its sender has set it."`
	Data          json.RawMessage   `json:"data" doc:"The command's body; null if it is withheld."`
	Withheld      string            `json:"withheld,omitempty" doc:"The reason why the body is not shown. Present if the aggregate or its consistency boundary has personal data."`
}

// Awaited is an event that followed from a command, in the same stream or in another one.
type Awaited struct {
	Aggregate string          `json:"aggregate" doc:"The type of the event's stream." example:"customer"`
	Stream    string          `json:"stream" doc:"The ID of the event's stream." example:"ada"`
	Type      string          `json:"type" example:"order.v1.OrderPlaced"`
	Sequence  int64           `json:"sequence" doc:"Version of the stream after the event."`
	Position  string          `json:"position" doc:"The position to send in the header Cqrs-After to see the event. Cqrs-Position includes this position." example:"customer/3@1024"`
	Data      json.RawMessage `json:"data" doc:"The event's body; null if the caller may not see the history of its stream."`
	State     json.RawMessage `json:"state" doc:"State of that stream after the event's command; null with Prefer: return=minimal."`
}

// Null is the state of an aggregate that does not exist, or that the caller may not read.
var Null = json.RawMessage("null")

// StateJSON renders the view of an aggregate's state (see aggregates.Type.View), with the ID and the version. The
// result is null at version 0, and for a stream without a view. The rows of lists have the same format, so that tools
// can compare a state with its row.
func StateJSON(typ *aggregates.Type, id event.StreamID, version event.Version, state any) (json.RawMessage, error) {
	if version == 0 {
		return Null, nil
	}

	view := typ.View(state)
	if view == nil {
		return Null, nil
	}

	body, err := typ.Codec.JSON(view)
	if err != nil {
		return nil, fmt.Errorf("state of %s/%s: %w", typ.Name, id, err)
	}

	return WithIdentity(id, version, body), nil
}

// WithIdentity inserts the ID and the version before the fields of a state. body must be a JSON object.
func WithIdentity(id event.StreamID, version event.Version, body []byte) json.RawMessage {
	out := []byte(`{"id":"` + string(id) + `","version":`) // nothing in a stream ID needs escaping
	out = strconv.AppendInt(out, int64(version), 10)
	rest := body[1:]          // after the {
	if len(rest) > len("}") { // the object has fields
		out = append(out, ',')
	}

	return append(out, rest...)
}

// FormatTime formats a time with microseconds, the precision of the read models, so that a time has the same text
// whichever source it was read from.
func FormatTime(t time.Time) string {
	return t.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano)
}

// EventOf renders an event. An event that cannot be read gets a Problem, so that the other events can still be shown.
func EventOf(typ *aggregates.Type, recorded *readstore.Event) Event {
	out := Event{
		ID:            recorded.ID(),
		Sequence:      int64(recorded.Version),
		Time:          FormatTime(recorded.Time),
		RecordedTime:  FormatTime(recorded.RecordedTime),
		CausationID:   recorded.CausationID,
		CorrelationID: recorded.CorrelationID,
		Principal:     recorded.Principal,
		Metadata:      recorded.Metadata,
		Assignment:    AssignmentOf(recorded.Variant),
		Position:      recorded.Position().String(),
		Data:          Null,
	}
	if tx := recorded.Transaction; tx.Type != "" {
		out.Transaction = &Transaction{Type: tx.Type, Aggregate: tx.Aggregate, Stream: string(tx.Stream)}
	}

	// The event counts as unreadable until its body has been rendered.
	out.Type = TypeUnreadable
	out.Recorded = recorded.Type
	if errors.Is(recorded.Err, event.ErrUnknownType) {
		out.Problem = NewProblem(CodeUnavailable, fmt.Sprintf(
			"The event, which has the type %s, is of a newer release than this server. Try again.", recorded.Type))
		return out
	}
	if recorded.Err != nil {
		out.Problem = NewProblem(CodeUndecodable,
			fmt.Sprintf("This version of the server cannot read the event, which has the type %s.", recorded.Type))
		return out
	}

	if recorded.Body == nil {
		out.Type = TypeRetired
		return out
	}

	data, err := typ.Codec.JSON(recorded.Body)
	if err != nil {
		out.Problem = NewProblem(CodeUndecodable,
			fmt.Sprintf("The event, which has the type %s, has a value that JSON cannot express.", recorded.Type))
		return out
	}

	out.Type = codec.Name(recorded.Body.(proto.Message))
	out.Data = data
	if out.Type == recorded.Type {
		out.Recorded = ""
	}

	return out
}
