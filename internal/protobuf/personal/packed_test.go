package personal_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/cqrsflow/cqrsflow/internal/protobuf/personal"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

func TestClearReachesIntoAny(t *testing.T) {
	pack := func(id, name string) *anypb.Any {
		inner, err := anypb.New(&hotelv1.Companion{GuestId: id, Name: name})
		require.NoError(t, err)
		outer, err := anypb.New(&hotelv1.Attachments{Single: inner})
		require.NoError(t, err)
		return outer
	}
	state := &hotelv1.Attachments{List: []*anypb.Any{pack("a", "Ada"), pack("b", "Bob")}}

	personal.Clear(state, &cqrsflowv1.Forgotten{Subject: "a"})
	require.Equal(t, pack("a", "").Value, state.List[0].Value)
	require.Equal(t, pack("b", "Bob").Value, state.List[1].Value)
}
