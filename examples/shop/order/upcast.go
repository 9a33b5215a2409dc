package order

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
)

// upcastOrderAnnotated turns order.v1.OrderAnnotated into order.v2.OrderAnnotated. Version 1 did not record the author.
// If it has no time either, the event's own time is the best approximation.
func upcastOrderAnnotated(old *orderv1.OrderAnnotated, at time.Time) (*orderv2.OrderAnnotated, error) {
	noted := old.GetAnnotatedAt()
	if noted == nil && !at.IsZero() {
		noted = timestamppb.New(at)
	}

	return &orderv2.OrderAnnotated{Note: &orderv2.Note{Text: old.GetText(), NotedAt: noted}}, nil
}
