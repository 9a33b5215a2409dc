package aggregates

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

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
