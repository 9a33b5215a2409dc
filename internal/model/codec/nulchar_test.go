package codec_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	freightv1 "github.com/cqrsflow/cqrsflow/internal/testkit/freight/v1"
)

func TestFindNUL(t *testing.T) {
	for body, path := range map[string]string{
		`{"zone":"a\u0000"}`:                            "zone",
		`{"items":[{},{"parts":[{"sku":"\u0000"}]}]}`:   "items[1].parts[0].sku",
		`{"labels":{"\u0000":"a"}}`:                     "labels[…]",
		`{"extras":{"ada":{"sku":"\u0000"}}}`:           "extras[…].sku",
		`{"zone":"\\u0000","box":{},"labels":{"a":""}}`: "",
	} {
		var book freightv1.Book
		require.NoError(t, codec.Unmarshal(codec.ContentTypeJSON, []byte(body), &book))
		binary, err := codec.Marshal(&book)
		require.NoError(t, err)

		var want []event.FieldError
		if path != "" {
			want = []event.FieldError{{Field: path, Message: "must not contain the character NUL"}}
		}

		require.Equal(t, want, codec.FindNUL([]byte(body), &book), body)
		require.Equal(t, want, codec.FindNUL(binary, &book), body)
	}
}
