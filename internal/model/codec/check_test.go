package codec_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
)

// nested returns lists that are nested to the given depth. Each list adds two levels of messages.
func nested(lists int) proto.Message {
	v := structpb.NewBoolValue(true)
	for range lists {
		v = structpb.NewListValue(&structpb.ListValue{Values: []*structpb.Value{v}})
	}

	return v
}

// Check and Validate reject messages that readers could not decode or render.
func TestUnreadableMessagesAreInvalid(t *testing.T) {
	if err := codec.Check(nested(codec.MaxDepth/2 - 1)); err != nil {
		t.Error(err)
	}

	for want, m := range map[string]proto.Message{
		"too many levels":           nested(codec.MaxDepth / 2),
		"measuredAt must be a time": &samplev1.Sample{MeasuredAt: &timestamppb.Timestamp{Seconds: 1_700_000_000_000}},
	} {
		if err := codec.Check(m); !errors.Is(err, event.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if len(codec.Validate(m)) == 0 {
			t.Errorf("Validate accepts the message, want the error %s", want)
		}
	}
}

// A command accepts an enum value by its name, or by the word that responses use.
func TestCommandsAcceptEnumWords(t *testing.T) {
	for text, valid := range map[string]bool{`"running"`: true, `"SAMPLE_STATUS_RUNNING"`: true, `"walking"`: false} {
		var m samplev1.Sample
		err := codec.Unmarshal("application/json", []byte(`{"note": "running", "status": `+text+`}`), &m)
		if (err == nil) != valid ||
			valid && (m.GetStatus() != samplev1.SampleStatus_SAMPLE_STATUS_RUNNING || m.GetNote() != "running") {
			t.Errorf("%s: %v, %v", text, &m, err)
		}
	}
}

func TestRetiredEvents(t *testing.T) {
	old := &orderv1.OrderAnnotated{}
	for _, entry := range []aggregates.Entry{
		aggregates.Retired(old),
		aggregates.Old(old, func(proto.Message, time.Time) (proto.Message, error) {
			return (*orderv1.OrderPaid)(nil), nil
		}),
	} {
		if m, err := aggregates.NewRegistry(entry).DecodeAt(codec.Name(old), "", nil, time.Time{}); m != nil ||
			err != nil {
			t.Errorf("got %v, %v, want no message and no error", m, err)
		}
	}

	broken := aggregates.NewRegistry(aggregates.Old(old, func(proto.Message, time.Time) (proto.Message, error) {
		panic("bug")
	}))
	if _, err := broken.DecodeAt(codec.Name(old), "", nil, time.Time{}); !errors.Is(err, event.ErrUndecodable) {
		t.Errorf("an upcaster that panics: got %v, want ErrUndecodable", err)
	}
}
