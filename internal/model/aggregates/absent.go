package aggregates

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// A stream whose events are all refusals (see decider.Refusal) has a version, but does not exist. Like a deletion, that
// is a mark in the state: the initial state of a type with refusals has one unknown field, which the first event that
// creates the stream removes.

// absence is the encoded state of a stream that does not exist yet.
var absence = protowire.AppendVarint(protowire.AppendTag(nil, tombstoneField, protowire.VarintType), 2)

// IsAbsent reports whether a state has the mark of a stream that does not exist yet.
func IsAbsent(state any) bool {
	message, ok := state.(proto.Message)
	return ok && bytes.Equal(message.ProtoReflect().GetUnknown(), absence)
}

// SetAbsent marks an empty state as that of a stream that does not exist yet.
func SetAbsent(state proto.Message) { state.ProtoReflect().SetUnknown(slices.Clone(absence)) }

// Unmarked returns a state as the application's code gets it, which is without the mark of absence.
func Unmarked(state any) any {
	if IsAbsent(state) {
		return state.(proto.Message).ProtoReflect().New().Interface()
	}

	return state
}

// Exists reports whether an event has created the stream. It stays true after a deletion.
func (s Snapshot) Exists() bool { return s.Version > 0 && !IsAbsent(s.State) }

// Creates reports whether an event of the named type creates its stream, if that does not exist yet.
func (t *Type) Creates(eventType string) bool {
	return len(t.Refusals) == 0 || (eventType != personal.ForgottenType && !slices.Contains(t.Refusals, eventType))
}
