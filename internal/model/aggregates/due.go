package aggregates

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Deadline sends a command to each stream of a type when the time in a field of its state has come.
type Deadline struct {
	Type *Type
	// Path is the JSON path of the field, such as "payment.until".
	Path    string
	Command proto.Message
	// UsesDueTime is true if the command takes effect at the time in the field, and not when it is decided.
	UsesDueTime bool
}

// Name identifies the deadline, such as "booking.payUntil". The commands' IDs are derived from it.
func (d Deadline) Name() string { return d.Type.Name + "." + d.Path }

// CommandType returns the wire name of the command.
func (d Deadline) CommandType() string { return codec.Name(d.Command) }

// DueTime rounds a deadline up to the precision of effective times, so that its command is never before it.
func DueTime(deadline time.Time) time.Time {
	return deadline.Add(time.Microsecond - 1).Truncate(time.Microsecond)
}

// Due reports whether a deadline in a state has been reached. The argument now is the current time, and path is the
// JSON path of a google.protobuf.Timestamp in the state, such as "payment.until".
//
// A stream is not due if the timestamp is not set, or if the state has no such timestamp. The last case occurs during a
// rolling update that adds or renames the field.
func Due(state any, path string, now time.Time) bool {
	deadline := DeadlineOf(state, path)
	return deadline != nil && !deadline.AsTime().After(now)
}

// DeadlineOf returns the timestamp that [Due] compares, or nil if there is none.
func DeadlineOf(state any, path string) *timestamppb.Timestamp {
	root, ok := state.(proto.Message)
	if !ok {
		return nil
	}

	message := root.ProtoReflect()
	for name := range strings.SplitSeq(path, ".") {
		field := message.Descriptor().Fields().ByJSONName(name)
		if field == nil || field.Message() == nil || field.IsList() || field.IsMap() || !message.Has(field) {
			return nil
		}

		message = message.Get(field).Message()
	}

	deadline, _ := message.Interface().(*timestamppb.Timestamp)
	return deadline
}

// CheckDeadlineChanges is for a deadline's command that has events. It rejects the command if the stream would stay due
// for ever, so that the command would be sent again and again with new IDs. A later time in the past is permitted,
// because a periodic deadline must catch up after an outage.
func CheckDeadlineChanges(cmd *wire.Command, stateBefore, stateAfter any) error {
	before, after := DeadlineOf(stateBefore, cmd.Deadline), DeadlineOf(stateAfter, cmd.Deadline)
	if after == nil || (after.AsTime().After(before.AsTime()) && !after.AsTime().Equal(cmd.RecordedTime)) {
		return nil
	}

	return event.Reject(wire.CodeDeadlineUnchanged, "the events of %s must clear the deadline %s, or move it to a "+
		"later time other than now; otherwise they would be appended again and again", cmd.Type, cmd.Deadline)
}
