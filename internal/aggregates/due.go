package aggregates

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Due reports whether a deadline in a state has been reached. The argument now is the current time, and path is the
// JSON path of a google.protobuf.Timestamp in the state's view, such as "payment.until".
//
// A stream is not due if its view hides it, if the timestamp is not set, or if the view has no such timestamp. The last
// case occurs during a rolling update that adds or renames the field. The error reports a panic of the view function.
func (t *Type) Due(state any, path string, now time.Time) (due bool, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("read the deadline %s: the view panicked: %v", path, reason)
		}
	}()

	view, ok := t.View(state).(proto.Message)
	if !ok {
		return false, nil
	}

	message := view.ProtoReflect()
	for name := range strings.SplitSeq(path, ".") {
		field := message.Descriptor().Fields().ByJSONName(name)
		if field == nil || field.Message() == nil || field.IsList() || field.IsMap() || !message.Has(field) {
			return false, nil
		}

		message = message.Get(field).Message()
	}

	deadline, ok := message.Interface().(*timestamppb.Timestamp)
	return ok && !deadline.AsTime().After(now), nil
}
