package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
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
