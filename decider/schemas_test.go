package decider_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// handleNothing returns a handler of the command C that appends no events.
func handleNothing[S, C proto.Message]() decider.Option {
	return decider.Handle(func(decider.CommandInfo, S, C) (decider.Events, error) { return nil, nil })
}

func TestASchemaMustDeclareAllOfItsContent(t *testing.T) {
	type state = *hotelv1.Commented
	const single = "the field hotel.v1.Attachments.single contains a google.protobuf.Any"
	for name, test := range map[string]struct {
		option decider.Option
		want   string
	}{
		"in a command":        {handleNothing[state, *hotelv1.Attachments](), single},
		"in an event":         {decider.Ignore[*hotelv1.Attachments](), single},
		"in a retired event":  {decider.Retire[*hotelv1.Attachments](), single},
		"in the view":         {decider.View(func(state) *hotelv1.Attachments { return nil }), single},
		"in a nested message": {decider.Ignore[*hotelv1.Attached](), single},
		"in a list":           {decider.Ignore[*hotelv1.Attachments](), "hotel.v1.Attachments.list contains"},
		"in a map":            {decider.Ignore[*hotelv1.Attachments](), "hotel.v1.Attachments.by_name contains"},
		"as the event itself": {decider.Ignore[*anypb.Any](), "it uses the message google.protobuf.Any"},
		"with extensions":     {decider.Ignore[*descriptorpb.FileOptions](), "FileOptions permits extensions"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := aggregates.TypeOf(decider.New[state]("note", handleNothing[state, *hotelv1.Note](), test.option))
			require.ErrorIs(t, err, event.ErrConfig)
			require.ErrorContains(t, err, test.want)
		})
	}

	t.Run("in the state", func(t *testing.T) {
		type state = *hotelv1.Attachments
		hide := decider.View(func(state) *hotelv1.Commented { return nil })
		_, err := aggregates.TypeOf(decider.New[state]("note", handleNothing[state, *hotelv1.Note](), hide))
		require.ErrorContains(t, err, single)
	})
}
