package api

import (
	"encoding/json"

	"github.com/cqrsflow/cqrsflow/event"
)

// MetadataHeader contains the metadata of a command, or of all commands of a batch (see wire.ParseMetadata).
const MetadataHeader = "Cqrs-Metadata"

// UnitHeader names the customer that a command is for, if the command's body does not name the customer.
const UnitHeader = "Cqrs-Unit"

// LargeBodies is how many batches of the largest size fit into the memory for the bodies of commands.
const LargeBodies = 4

// BatchLine is one line of a batch of commands.
type BatchLine struct {
	Aggregate       string            `json:"aggregate" doc:"Name of the aggregate type." example:"order"`
	ID              string            `json:"id" doc:"The aggregate's stream ID."`
	Command         string            `json:"command" doc:"The command, as in its path." example:"place"`
	CommandID       string            `json:"commandId,omitempty" doc:"The idempotency key; if absent, one is generated and returned." minLength:"1" maxLength:"64"`
	ExpectedVersion json.RawMessage   `json:"expectedVersion,omitempty" doc:"The version that the aggregate must have; 0 if it must not exist."`
	Unit            string            `json:"unit,omitempty" doc:"The customer that the command is for, like the header Cqrs-Unit of a single command."`
	Metadata        map[string]string `json:"metadata,omitempty" doc:"Metadata of the command, in addition to the header Cqrs-Metadata. If both have a key, the line takes precedence."`
	Data            json.RawMessage   `json:"data,omitempty" doc:"The command's body."`
}

// Pending is the response to a command that has no outcome yet.
type Pending struct {
	CommandID string `json:"commandId"`
}

// OutcomeKinds are the kinds of outcomes that a command can have. event.Accepted must stay first.
var OutcomeKinds = []event.Kind{event.Accepted, event.Rejected, event.Conflict, event.Denied, event.Invalid}

// CommandList is a page of commands.
type CommandList struct {
	Items  []Attempt `json:"items" doc:"Latest first." nullable:"false"`
	Cursor string    `json:"cursor,omitempty" doc:"Cursor of the next page; absent on the last page."`
}

// Attempt is a command that was sent, with its outcome.
type Attempt struct {
	CommandID     string      `json:"commandId"`
	Command       string      `json:"command,omitempty" doc:"The command's type. Absent if the command appended events and is not a transaction." example:"order.v1.ShipOrder"`
	Outcome       string      `json:"outcome" enum:"accepted,rejected,conflict,denied,invalid"`
	Code          string      `json:"code,omitempty" doc:"The reason why the command was refused, as a code." example:"order_not_paid"`
	Detail        string      `json:"detail,omitempty" doc:"The reason as text."`
	Replayed      bool        `json:"replayed,omitempty" doc:"True if a command with this ID had already been accepted, so that this one was not executed."`
	Uncompared    bool        `json:"uncompared,omitempty" doc:"True if the repetition was recognized only by its ID, so that it may differ from the accepted command."`
	Version       int64       `json:"version" doc:"Version of the aggregate after the command, or the version on which a refused command was decided. It is 0 if the command has failed before that."`
	Offset        int64       `json:"offset" doc:"The command's offset in its partition. It distinguishes attempts that have the same ID."`
	RecordedTime  string      `json:"recordedTime" format:"date-time"`
	Principal     string      `json:"principal,omitempty" doc:"The sender of the command."`
	CorrelationID string      `json:"correlationId,omitempty"`
	Assignment    *Assignment `json:"assignment,omitempty" doc:"The variant of an experiment that decided the command, if there was one."`
	Events        []EventRef  `json:"events" doc:"The events that the command appended." nullable:"false"`
}

// DefaultMaxBatchBody limits the body of a batch, in bytes, unless the limit of a single command is higher.
const DefaultMaxBatchBody = 16 << 20
