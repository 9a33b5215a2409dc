package producer

import (
	"errors"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

func TestWithIdempotencyKey(t *testing.T) {
	idOf := func(key string, command wire.Command) string {
		WithIdempotencyKey(key).apply(&command)
		return command.ID
	}
	pay := wire.Command{Tenant: "acme", Aggregate: "order", Stream: "o-1", Type: "order.v1.PayOrder"}

	t.Run("the ID is the same in every release", func(t *testing.T) {
		if got, want := idOf("k", pay), "2b4aaf4d-0039-5d59-abb7-6e78c9d86a7e"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})

	t.Run("any key results in a valid ID", func(t *testing.T) {
		if err := wire.CheckCommandID(idOf(strings.Repeat("ü ", 100), pay)); err != nil {
			t.Error(err)
		}
	})
}

func TestAnEmptyIDOrKeyIsInvalid(t *testing.T) {
	for name, option := range map[string]CommandOption{"ID": WithID(""), "key": WithIdempotencyKey("")} {
		_, err := complete(&wire.Command{}, &emptypb.Empty{}, []CommandOption{option})
		if !errors.Is(err, event.ErrInvalid) {
			t.Errorf("with an empty %s, the error is %v, want ErrInvalid", name, err)
		}
	}
}
