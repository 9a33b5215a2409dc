package codec_test

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// FuzzUnmarshal checks that any input is either malformed or read as a message that survives both encodings, and that
// validating it returns.
func FuzzUnmarshal(f *testing.F) {
	for _, contentType := range []string{
		"", codec.ContentTypeJSON, codec.ContentTypeProtobuf,
		"application/json; charset=utf-8", "text/plain",
	} {
		f.Add(contentType,
			[]byte(`{"customer":"c","lines":[{"sku":"a","quantity":1,"price":{"amount":"1.50","currency":"USD"}}]}`))
		f.Add(contentType, []byte("\x0a\x01c\x12\x12\x0a\x01a\x18\x01\x22\x0b\x0a\x041.50\x12\x03USD"))
		f.Add(contentType, []byte(nil))
	}

	f.Fuzz(func(t *testing.T, contentType string, data []byte) {
		m := &orderv1.PlaceOrder{Customer: "from before"}
		if err := codec.Unmarshal(contentType, data, m); err != nil {
			if !errors.Is(err, event.ErrMalformed) {
				t.Fatalf("got error %v, want ErrMalformed", err)
			}

			return
		}

		if len(data) == 0 && !proto.Equal(m, &orderv1.PlaceOrder{}) {
			t.Fatalf("zero bytes are %v", m)
		}

		for _, fieldError := range codec.Validate(m) {
			if fieldError.Message == "" {
				t.Errorf("an error of %q has no message", fieldError.Field)
			}
		}

		checkRoundTrip(t, m)
	})
}

// FuzzDecode checks that any input in the log is either read as a current event that survives both encodings, or fails
// with exactly one of the two error categories.
func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		name := string(m.ProtoReflect().Descriptor().FullName())
		data, err := codec.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}

		f.Add(name, codec.ContentTypeProtobuf, data, int64(0))
		if data, err = codec.JSON(m); err != nil {
			f.Fatal(err)
		}

		f.Add(name, codec.ContentTypeJSON, data, noon.UnixNano())
	}

	f.Fuzz(func(t *testing.T, typ, contentType string, data []byte, nanos int64) {
		m, err := shoptest.Codec(shoptest.Order).Events.DecodeAt(typ, contentType, data, time.Unix(0, nanos))
		if err != nil {
			if errors.Is(err, event.ErrUnknownType) == errors.Is(err, event.ErrUndecodable) {
				t.Fatalf("got error %v, want either ErrUnknownType or ErrUndecodable", err)
			}

			return
		}

		checkRoundTrip(t, m)
	})
}

// checkRoundTrip checks that a message can be encoded and decoded again, as protobuf and as JSON.
func checkRoundTrip(t *testing.T, m proto.Message) {
	t.Helper()
	data, err := codec.Marshal(m)
	if err != nil {
		t.Fatalf("a decoded message cannot be encoded: %v", err)
	}

	again := m.ProtoReflect().New().Interface()
	if err := codec.Unmarshal(codec.ContentTypeProtobuf, data, again); err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(m, again) {
		t.Fatalf("%v was written as %v", m, again)
	}

	text, err := codec.JSON(m)
	if err != nil {
		return // an invalid time
	}
	if !json.Valid(text) {
		t.Fatalf("%q is not valid JSON", text)
	}

	if err := codec.Unmarshal(codec.ContentTypeJSON, text, again); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
}
