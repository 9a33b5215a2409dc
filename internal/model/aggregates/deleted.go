package aggregates

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The state of a deleted stream is a tombstone: the empty state with one unknown field. Because the mark is part of the
// state, local stores, snapshots, rows and outcomes carry it without knowing about it (ADR 55).
//
// Every Type recognizes a tombstone, even if it is not Deletable. So a rollback does not bring a stream back.

const (
	// DeletedType is the wire name of the event that deletes a stream.
	DeletedType = "cqrsflow.v1.Deleted"
	// tombstoneField is the number of the unknown field. The next number, which is the highest, marks encrypted events.
	tombstoneField = protowire.MaxValidNumber - 1
)

// tombstone is the encoded state of a deleted stream.
var tombstone = protowire.AppendVarint(protowire.AppendTag(nil, tombstoneField, protowire.VarintType), 1)

// IsDeleted reports whether a state is that of a deleted stream.
func IsDeleted(state any) bool {
	message, ok := state.(proto.Message)
	return ok && bytes.Equal(message.ProtoReflect().GetUnknown(), tombstone)
}

// SetDeleted replaces the content of a state by the tombstone.
func SetDeleted(state proto.Message) {
	proto.Reset(state)
	state.ProtoReflect().SetUnknown(slices.Clone(tombstone))
}

// RejectDeleted returns the rejection for a command to a deleted stream.
func RejectDeleted(aggregate string, stream event.StreamID) error {
	return event.Reject(wire.CodeStreamDeleted, "%s %s has been deleted", aggregate, stream)
}

// CompleteDeletion returns the events of a decision as they are recorded. If they delete a stream with personal fields,
// the erasure of all subjects comes before the deletion. It returns an error if an event follows the deletion, and does
// not modify its argument.
func (t *Type) CompleteDeletion(events []proto.Message) ([]proto.Message, error) {
	if !t.Deletable {
		return events, nil
	}

	index := slices.IndexFunc(events, func(e proto.Message) bool {
		_, isDeleted := e.(*cqrsflowv1.Deleted)
		return isDeleted
	})
	switch {
	case index < 0:
		return events, nil
	case index < len(events)-1:
		return events, fmt.Errorf("%w: decider.Delete must be the last event of a decision", event.ErrInvalid)
	case !t.Personal || (index > 0 && isErasureOfAll(events[index-1])):
		return events, nil
	}

	return slices.Concat(events[:index], []proto.Message{&cqrsflowv1.Forgotten{AllSubjects: true}, events[index]}), nil
}

func isErasureOfAll(e proto.Message) bool {
	forgotten, _ := e.(*cqrsflowv1.Forgotten)
	return forgotten.GetAllSubjects()
}
