package server

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// If an empty event of an old type cannot be upcast, its resulting type is unknown. The old type is then included in
// the recorded types to read, and handlers are called for the resulting type.
func TestSourcesIncludeOldTypesWithAnUnknownResult(t *testing.T) {
	order, _ := shoptest.Lookup("order")
	old := aggregates.Old(&orderv1.OrderCancelled{}, func(m proto.Message, _ time.Time) (proto.Message, error) {
		if m.(*orderv1.OrderCancelled).GetReason() == "" {
			return nil, errors.New("no reason")
		}

		return &orderv1.OrderPaid{}, nil
	})
	typ := *order
	typ.Codec = aggregates.Protobuf{
		Events: aggregates.NewRegistry(old, aggregates.Current(&orderv1.OrderPaid{}),
			aggregates.Current(&orderv1.OrderShipped{})),
	}
	typ.Events = []string{"order.v1.OrderCancelled", "order.v1.OrderPaid", "order.v1.OrderShipped"}
	got, missing := recordedEventTypes([]*aggregates.Type{&typ}, []string{"order.v1.OrderPaid"})
	if diff := cmp.Diff(map[string][]string{
		"order": {"order.v1.OrderPaid", "order.v1.OrderCancelled"},
	}, got); diff != "" || missing != "" {
		t.Error(diff, missing)
	}
}
