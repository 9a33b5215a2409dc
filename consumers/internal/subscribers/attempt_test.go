package subscribers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// During a rolling update, a partition can move from a new process back to an old one.
func TestAJobOfANewerReleaseWaits(t *testing.T) {
	var s Subscriber
	s.Aggregates = map[string]*aggregates.Type{"order": aggregates.MustTypeOf(order.Aggregate)}
	for name, eventType := range map[string]string{
		"an unknown type":          "order.v9.OrderReturned",
		"a type without a handler": "order.v1.OrderPaid",
	} {
		recorded := &event.Recorded{Envelope: event.Envelope{Aggregate: "order", Type: eventType}}
		err := s.decode(t.Context(), readmodel.Partition{Aggregate: "order"}, recorded)
		require.Equal(t, usercode.Unavailable, usercode.ResultOf(err), "%s: %v", name, err)
	}
}
