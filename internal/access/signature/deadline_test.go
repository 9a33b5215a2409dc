package signature

import (
	"bytes"
	"testing"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The deadline's name is signed. Otherwise, a copy of the command without it would be decided even if the stream is not
// due.
func TestDeadlineIsSigned(t *testing.T) {
	signed := func(deadline string) []byte {
		message := MessageOf(orderTopic, &wire.Command{ID: "c-1", Stream: "s-1", Deadline: deadline}, "", nil)
		return appendSigned(nil, &message, &principal.Principal{}, "key", 1)
	}
	if bytes.Equal(signed("payUntil"), signed("")) {
		t.Error("removing the deadline does not change the signed bytes")
	}
}
