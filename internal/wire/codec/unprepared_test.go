package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/typepb"

	"github.com/cqrsflow/cqrsflow/event"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
)

func TestValidateUnpreparedChecksAllOfALargeCommand(t *testing.T) {
	book := &freightv1.Book{Zone: "a", Box: &freightv1.Item{}}
	for range 10_000 {
		book.Box.Parts = append(book.Box.Parts, &freightv1.Item{})
	}

	require.Empty(t, codec.ValidateUnprepared(book, codec.WithValues))

	book.Items = []*freightv1.Item{{Sku: "much too long"}}
	fields := codec.ValidateUnprepared(book, codec.WithValues)
	require.Len(t, fields, 1)
	require.Equal(t, "items[0].sku", fields[0].Field)
}

func TestAnyCannotHideAPreparedField(t *testing.T) {
	packed, err := anypb.New(&freightv1.Rebook{Book: &freightv1.Book{Zone: "a", PriceCents: 1}})
	require.NoError(t, err)
	message := &typepb.Option{Value: packed}

	want := []event.FieldError{
		{Field: "value", Message: "must not contain a freight.v1.Rebook, which has prepared fields"},
	}
	require.Equal(t, want, codec.Validate(message))
	require.Equal(t, want, codec.ValidateUnprepared(message, codec.WithValues))
	require.NoError(t, codec.Check(message), "an event may contain the message")

	require.NoError(t, packed.MarshalFrom(&freightv1.Note{}))
	require.Empty(t, codec.Validate(message), "a message without prepared fields")
}
