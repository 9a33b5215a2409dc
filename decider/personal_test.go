package decider_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// guests returns an aggregate with personal fields, whose only command forgets the stream's own data.
func guests(options ...decider.Option) *decider.Aggregate[*hotelv1.Guest] {
	forget := decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Anonymize) (decider.Events, error) {
		return decider.Events{decider.Forget("")}, nil
	})
	return decider.New[*hotelv1.Guest]("guest", append(options, forget, decider.Ignore[*hotelv1.Noted]())...)
}

func TestForget(t *testing.T) {
	typ := aggregates.MustTypeOf(guests())
	state := &hotelv1.Guest{Name: "name", Country: "FI"}
	cases := map[string]struct {
		command proto.Message
		version event.Version
		want    *hotelv1.Guest
	}{
		"from a handler":          {&hotelv1.Anonymize{}, 1, &hotelv1.Guest{Country: "FI"}},
		"the stream's ID":         {&cqrsflowv1.Forget{Subject: "g-1"}, 1, &hotelv1.Guest{Country: "FI"}},
		"all subjects":            {&cqrsflowv1.Forget{AllSubjects: true}, 1, &hotelv1.Guest{Country: "FI"}},
		"another subject":         {&cqrsflowv1.Forget{Subject: "g-2"}, 1, state},
		"a stream without events": {&cqrsflowv1.Forget{Subject: "g-1"}, 0, state},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			events, err := typ.Decide(wire.Command{Stream: "g-1", Version: c.version}, c.command, state)
			require.NoError(t, err)
			require.Len(t, events, int(c.version))
			got := typ.Evolve(state, events...).(*hotelv1.Guest)
			require.True(t, proto.Equal(c.want, got), "got %v, want %v", got, c.want)
		})
	}
}

func TestForgetIsNotPublic(t *testing.T) {
	command, ok := aggregates.MustTypeOf(guests()).CommandOf(personal.ForgetType)
	require.True(t, ok)
	require.False(t, command.Public)
}

func TestForgottenCannotBeHandled(t *testing.T) {
	_, err := aggregates.TypeOf(guests(decider.Ignore[*decider.Forgotten]()))
	require.ErrorContains(t, err, "remove its handler")
}

func TestEncryptedBodiesAreNeitherForgedNorDecoded(t *testing.T) {
	codec := aggregates.MustTypeOf(guests()).Codec
	body := []byte(personal.EncryptedPrefix + "\x00")

	t.Run("encode", func(t *testing.T) {
		forged := &hotelv1.Noted{}
		forged.ProtoReflect().SetUnknown(body)
		_, _, _, err := codec.EncodeEvent(nil, forged)
		require.ErrorIs(t, err, event.ErrInvalid)
	})

	t.Run("decode", func(t *testing.T) {
		envelope := &event.Envelope{Type: "hotel.v1.Noted", ContentType: "application/protobuf", Data: body}
		_, err := codec.DecodeEvent(envelope)
		require.ErrorIs(t, err, event.ErrUndecodable)
	})
}
