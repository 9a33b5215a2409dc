package codec_test

import (
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	customerv1 "github.com/cqrsflow/cqrsflow/examples/shop/customer/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	samplev1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/sample/v1"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/user/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

var noon = time.Date(1997, 3, 14, 12, 0, 0, 0, time.UTC)

// minutes returns a time that many minutes after noon, with a fraction that needs nanoseconds.
func minutes(n int) *timestamppb.Timestamp {
	return timestamppb.New(noon.Add(time.Duration(n)*time.Minute + time.Duration(n)*time.Nanosecond))
}

// samples returns one message of every type with every field set, for the golden files.
func samples() []proto.Message {
	item := &orderv1.LineItem{Sku: "cd-1", Name: "Blue “Train”", Quantity: 2, Total: usd("23.54")}
	line := &orderv1.Line{Sku: "cd-1", Name: "Blue “Train”", Quantity: 2, Price: usd("11.77"), Total: usd("23.54")}
	note := &orderv2.Note{Text: "ring\ttwice", NotedAt: minutes(7), Author: "user-3"}
	ref := &cqrsflowv1.EventRef{
		Type:      "order.v1.OrderPlaced",
		Sequence:  9_007_199_254_740_993,
		Aggregate: "order",
		Stream:    "o-1",
	}
	other := &cqrsflowv1.StreamState{
		Aggregate: "customer",
		Stream:    "customer-17",
		Version:   3,
		State:     []byte{0x08, 0x02},
	}
	field := &cqrsflowv1.FieldError{Field: "lines[0].quantity", Message: "must be at least 1"}
	window := &cqrsflowv1.KnownWindow{
		Epoch:         7,
		Count:         250_000,
		BeganUnixNano: noon.UnixNano(),
		Pages:         []int64{5, 6, 7},
		Checksums:     []uint32{1, 2, 0xfedcba98},
	}
	return append(experimentSamples(), []proto.Message{
		&userv1.RecordUser{AccountVersion: 3, Roles: []string{"clerk"}, Erased: true},
		&userv1.UserRegistered{AccountVersion: 1, Roles: []string{"customer"}, RecordedAt: minutes(1)},
		&userv1.UserChanged{AccountVersion: 2, Roles: []string{"clerk"}, RecordedAt: minutes(2)},
		&userv1.UserErased{AccountVersion: 3, RecordedAt: minutes(3)},
		&userv1.UserState{
			Status:         userv1.UserStatus_USER_STATUS_REGISTERED,
			AccountVersion: 2,
			Roles:          []string{"clerk"},
		},

		usd("11.77"), line, item, note, ref, other, field,

		&cqrsflowv1.Outcome{
			Kind:             cqrsflowv1.Outcome_KIND_REJECTED,
			Code:             "order_already_shipped",
			Message:          "it is on its way",
			Service:          "billing",
			Reactor:          "purchases",
			TenantUnverified: true,
			Errors:           []*cqrsflowv1.FieldError{field},
			Version:          8,
			Events:           []*cqrsflowv1.EventRef{ref},
			Position:         "order/3@1024",
			Replayed:         true,
			State:            []byte{0x08, 0x01},
			Digest:           []byte{0xde, 0xad, 0xbe, 0xef},
			Command:          "order.v1.ShipOrder",
			Bodies:           []*cqrsflowv1.EventBody{{ContentType: "application/json", Data: []byte("{}")}},
			Signature:        []byte{0xca, 0xfe},
			DeadLettered:     true,
			Streams:          []*cqrsflowv1.StreamState{other},
			Unverified:       true,
			Uncompared:       true,
			Restricted:       true,

			OriginalPosition:  "order/3@1000",
			DefaultVariants:   "order=v1",
			ReceivedUnixMicro: 1_790_000_000_000_000,
		},
		&cqrsflowv1.EventBody{ContentType: "application/json", Data: []byte("{}")},
		&cqrsflowv1.Snapshot{
			Version:                  100,
			EventOffset:              123_456,
			StateVersion:             2,
			State:                    []byte{0x08, 0x01},
			RecordedTimeUnixNano:     noon.UnixNano(),
			EffectiveTimeMaxUnixNano: noon.UnixNano() + 1,
			Generation:               1795536000000,
			Assignment:               []byte("shipping=v2@ada"),
		},
		&cqrsflowv1.CheckpointMarker{
			PermanentCount:       3,
			PermanentChecksum:    -5,
			EventOffset:          123_456,
			Events:               120_000,
			AppendOffset:         699_998,
			CommandOffset:        700_000,
			TopicId:              "Xb3kT1mBQ9-7dJ0bTqYv2A",
			RecordedTimeUnixNano: noon.UnixNano(),
			StateVersion:         2,
			Generation:           1795536000000,
			OutcomeOffset:        700_123,
			Window:               window,
		},
		window,
		&cqrsflowv1.PermanentCommands{First: 3, Generation: 1, Commands: []byte("commands")},
		&cqrsflowv1.KnownCommands{Epoch: 7, Generation: 1795536000000, Commands: []byte{1, 2, 3}},

		&cqrsflowv1.Personal{Subject: "guest_id"},
		&cqrsflowv1.Deleted{},
		&cqrsflowv1.Forget{Subject: "g-17", AllSubjects: true},
		&cqrsflowv1.Forgotten{Subject: "g-17", AllSubjects: true, SubjectIsStream: true},
		&cqrsflowv1.EncryptedFields{Subjects: []*cqrsflowv1.EncryptedFields_Subject{
			{Id: "g-17", KeyId: []byte("0123456789abcdef"), Ciphertext: []byte{1, 2, 3}},
		}},
		&cqrsflowv1.Fragments{Fragments: []*cqrsflowv1.Fragments_Fragment{
			{Path: []uint32{3, 0}, Fields: []byte{0x12, 0x01, 'A'}},
		}},

		&orderv1.PlaceOrder{Customer: "customer-17", Lines: []*orderv1.Line{line}, Notes: "leave it at the door"},
		&orderv1.AddLine{Sku: "cd-2", Name: "Giant Steps", Quantity: 1, Price: usd("9"), Total: usd("9.00")},
		&orderv1.RemoveLine{Sku: "cd-2"},
		&orderv1.PayOrder{},
		&orderv1.ShipOrder{},
		&orderv1.DeliverOrder{},
		&orderv1.CancelOrder{Reason: "changed my mind"},
		&orderv1.AnnotateOrder{Text: "ring twice"},

		&orderv1.OrderPlaced{
			Customer: "customer-17",
			Lines:    []*orderv1.LineItem{item},
			Total:    usd("23.54"),
			Notes:    "leave it at the door",
			PlacedAt: minutes(1),
		},
		&orderv1.LineAdded{Line: item, OrderTotal: usd("32.54"), AddedAt: minutes(2)},
		&orderv1.LineRemoved{Sku: "cd-2", OrderTotal: usd("23.54"), RemovedAt: minutes(3)},
		&orderv1.OrderPaid{
			Customer: "customer-17",
			Total:    usd("23.54"),
			Units:    2,
			PaidAt:   minutes(4),
			Shipping: usd("2.99"),
		},
		&orderv1.OrderShipped{ShippedAt: minutes(5)},
		&orderv1.OrderDelivered{DeliveredAt: minutes(6)},
		&orderv1.OrderCancelled{Reason: "changed my mind", CancelledAt: minutes(5)},
		&orderv1.OrderAnnotated{Text: "ring\ttwice", AnnotatedAt: minutes(7)},
		&orderv2.OrderAnnotated{Note: note},
		&orderv1.OrderState{
			Status:       orderv1.OrderStatus_ORDER_STATUS_PAID,
			Customer:     "customer-17",
			Lines:        []*orderv1.LineItem{item},
			Total:        usd("23.54"),
			Notes:        []*orderv2.Note{note},
			PlacedAt:     minutes(1),
			PaidAt:       minutes(4),
			ShippedAt:    minutes(5),
			DeliveredAt:  minutes(6),
			CancelledAt:  minutes(8),
			CancelReason: "changed my mind",
		},

		&customerv1.RecordPurchase{Order: "order-1", Total: usd("23.54"), Units: 2, PurchasedAt: minutes(4)},
		&customerv1.PurchaseRecorded{Order: "order-1", Total: usd("23.54"), Units: 2, PurchasedAt: minutes(4)},
		&customerv1.Customer{
			Orders: 2, Units: 3, Spent: usd("23.54"), SpentOther: []*typev1.Money{{Amount: "1.00", Currency: "EUR"}},
			FirstPurchase: minutes(4), LastPurchase: minutes(9),
		},
		&customerv1.CustomerState{
			Orders: 2, Units: 3, Spent: []*typev1.Money{usd("23.54"), {Amount: "1.00", Currency: "EUR"}},
			FirstPurchase: minutes(4), LastPurchase: minutes(9), OrderIds: []string{"order-1", "order-2"},
		},

		&schedulev1.Define{Cron: "30 2 * * *", Zone: "Europe/Berlin"},
		&schedulev1.Tick{},
		&schedulev1.Stop{},
		&schedulev1.Defined{Cron: "30 2 * * *", Zone: "Europe/Berlin", Next: minutes(1)},
		&schedulev1.Ticked{Period: minutes(1), Next: minutes(2)},
		&schedulev1.Stopped{},
		&schedulev1.Schedule{Cron: "30 2 * * *", Zone: "Europe/Berlin", Latest: minutes(1), Next: minutes(2)},

		&benchv1.Deposit{Amount: 5, Padding: []byte("xxx")},
		&benchv1.Deposited{Amount: 5, Version: 3, Padding: []byte("xxx")},
		&samplev1.Sample{
			Status:     samplev1.SampleStatus_SAMPLE_STATUS_RUNNING,
			Owner:      "ada",
			Note:       "slow",
			Number:     7,
			Value:      1.5,
			Flag:       true,
			MeasuredAt: minutes(1),
			Tags:       []string{"red"},
			Phases:     []samplev1.SampleStatus{1},
			Counts:     []int64{2},
			Parts:      []*samplev1.Sample{{Number: 3}},
		},
		&benchv1.AccountState{Balance: 15, Padding: []byte("xxx")},
	}...)
}
