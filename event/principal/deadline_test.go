package principal

import (
	"bytes"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
)

// Without its deadline, a copy of a deadline's command would be decided whether the stream is due or not.
func TestDeadlineIsSigned(t *testing.T) {
	signed := func(deadline string) []byte {
		message := MessageOf(&event.Command{ID: "c-1", Stream: "s-1", Deadline: deadline}, "", nil)
		return appendSigned(nil, &message, &Principal{}, "key", 1)
	}
	if bytes.Equal(signed("payUntil"), signed("")) {
		t.Error("removing the deadline does not change the signed bytes")
	}
}
