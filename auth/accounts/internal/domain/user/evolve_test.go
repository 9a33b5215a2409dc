package user

import (
	"errors"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/decider/decidertest"
	"github.com/cqrsflow/cqrsflow/event"
)

// Every command and every event in the schema has a handler.
func TestExhaustive(t *testing.T) {
	for _, m := range messages(t, "commands") {
		for status := range userv1.UserStatus_name {
			if _, err := Aggregate.Decide(decider.CommandInfo{Stream: "u"}, &userv1.UserState{
				Status: userv1.UserStatus(status),
			}, m); errors.Is(err, event.ErrUnknownType) {
				t.Error(err)
			}
		}
	}

	decidertest.Given(t, Aggregate, messages(t, "events")...)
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
