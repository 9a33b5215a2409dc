package codec_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

func TestOversizedInputIsNotDecoded(t *testing.T) {
	const json, protobuf = codec.ContentTypeJSON, codec.ContentTypeProtobuf
	const tooMany, tooLong = "more than 100000 nested messages", "lines has 2002 items; it must have at most 1000"
	list := func(name, item string, n int) string {
		return `{"` + name + `":[` + strings.Repeat(item+",", n-1) + item + "]}"
	}
	// In both types, field 2 is a list of messages. Only that of the order has the rule max_items.
	emptyItems := func(n int) string { return strings.Repeat("\x12\x00", n) }
	unlimited, order := new(descriptorpb.DescriptorProto), new(orderv1.PlaceOrder)
	for name, test := range map[string]struct {
		typ                     proto.Message
		contentType, data, want string
	}{
		"JSON at the limit":         {unlimited, json, list("field", "{}", 100_000), ""},
		"JSON beyond the limit":     {unlimited, json, list("field", "{}", 100_001), tooMany},
		"messages with content":     {unlimited, json, list("field", `{"name":"a"}`, 100_001), ""},
		"braces in a text":          {unlimited, json, `{"name":"\"` + strings.Repeat("{", 300_000) + `"}`, ""},
		"protobuf at the limit":     {unlimited, protobuf, emptyItems(100_000), ""},
		"protobuf beyond the limit": {unlimited, protobuf, emptyItems(100_001), tooMany},
		"too long in JSON":          {order, json, list("lines", "{}", 2000), ""},
		"far too long in JSON":      {order, json, list("lines", "{}", 2002), tooLong},
		"too long in protobuf":      {order, protobuf, emptyItems(2000), ""},
		"far too long in protobuf":  {order, protobuf, emptyItems(2002), tooLong},
	} {
		t.Run(name, func(t *testing.T) {
			message := proto.Clone(test.typ)
			err := codec.UnmarshalInput(test.contentType, []byte(test.data), message)
			if test.want == "" {
				require.NoError(t, err)
				return
			}

			require.ErrorIs(t, err, event.ErrMalformed)
			require.ErrorContains(t, err, test.want)
			require.Zero(t, proto.Size(message))
		})
	}
}
