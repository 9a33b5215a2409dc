package user

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

// Everything in the schema is handled: commands by Decide, events by Evolve.
func TestExhaustive(t *testing.T) {
	for _, m := range messages(t, "commands") {
		for status := range userv1.UserStatus_name {
			_, err := Decide(decider.Command[proto.Message]{Command: event.Command{Stream: "u"}, Body: m}, &userv1.UserState{Status: userv1.UserStatus(status)})
			if errors.Is(err, event.ErrUnknownType) {
				t.Errorf("Decide does not know the command: %v", err)
			}
		}
	}
	for _, m := range messages(t, "events") {
		if !evolve(&userv1.UserState{}, m) {
			t.Errorf("Evolve does not handle %T", m)
		}
	}
	if before := (&userv1.UserState{Status: active}); !proto.Equal(before, Evolve(before, &userv1.ForgetUser{})) {
		t.Error("a message that is not an event changed the state")
	}
}

// messages returns an empty message of each type in a file of the schema.
func messages(t *testing.T, file string) (out []proto.Message) {
	t.Helper()
	f, err := protoregistry.GlobalFiles.FindFileByPath("cqrsflow/accounts/user/v1/" + file + ".proto")
	if err != nil {
		t.Fatal(err)
	}
	for i := range f.Messages().Len() {
		typ, err := protoregistry.GlobalTypes.FindMessageByName(f.Messages().Get(i).FullName())
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, typ.New().Interface())
	}
	return out
}
