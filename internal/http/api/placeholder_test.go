package api_test

import (
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
)

// An event that has reached the log with milliseconds as seconds keeps its place in a history, without its data.
func TestABadEventIsAPlaceholder(t *testing.T) {
	bad := readstore.Event{
		Recorded: event.Recorded{
			Envelope: event.Envelope{Aggregate: "order", Stream: "o1", Version: 2, Type: "order.v1.OrderPaid"},
			Body:     &orderv1.OrderPaid{PaidAt: &timestamppb.Timestamp{Seconds: 1_700_000_000_000}},
		},
	}
	got := api.EventOf(apitest.New(t).Processor.Types["order"], &bad)
	if got.Sequence != 2 || string(got.Data) != "null" || got.Problem == nil ||
		got.Problem.Code != api.CodeUndecodable {
		t.Errorf("%+v", got)
	}
}
