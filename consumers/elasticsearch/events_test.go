package elasticsearch_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/examples/shop/orderlines"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// none is a handler without documents.
func none[E proto.Message]() elasticsearch.Handler {
	return elasticsearch.On(func(*event.Recorded, E) []elasticsearch.Object { return nil })
}

func indexOf(handlers ...elasticsearch.Handler) cqrsflow.Part {
	index := orderlines.Index
	index.Documents = elasticsearch.FromEvents(handlers...)
	return elasticsearch.Part(index)
}

func TestMistakesInAnIndexOfEventsAreNamed(t *testing.T) {
	for want, handlers := range map[string][]elasticsearch.Handler{
		"it reads no events":                    nil,
		"by passing a function":                 {elasticsearch.On[*orderv1.OrderPaid, any](nil)},
		"create each of its handlers":           {{}},
		"two handlers for order.v1.OrderPaid":   {none[*orderv1.OrderPaid](), none[*orderv1.OrderPaid]()},
		"which no aggregate registers":          {none[*orderv1.PayOrder]()},
		"handle the current type instead":       {none[*orderv1.OrderAnnotated]()},
		"remove the handler of cqrsflow.v1.Del": {none[*orderv1.OrderPaid](), none[*decider.Deleted]()},
		"remove the handler of cqrsflow.v1.For": {none[*decider.Forgotten]()},
	} {
		_, err := program.New(append(shop.Parts(), indexOf(handlers...))...)
		require.ErrorIs(t, err, event.ErrConfig, want)
		assert.ErrorContains(t, err, want)
	}
}

func TestIndexOfEventsNeedsNoList(t *testing.T) {
	prog, err := program.New(cqrsflow.Aggregate(order.Aggregate), elasticsearch.Part(orderlines.Index))
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"order.v1.OrderPlaced", "order.v1.LineAdded"}, prog.Indexes[0].Wants["order"])
}

var sharedGuests = decider.New[*hotelv1.Guest]("guest", decider.Shared(),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Register) (decider.Events, error) {
		return decider.Events{&hotelv1.Registered{}}, nil
	}),
	decider.Apply(func(*hotelv1.Guest, *hotelv1.Registered) {}))

func TestIndexOfEventsCannotMixTenantsWithSharedStreams(t *testing.T) {
	_, err := program.New(cqrsflow.Tenants(), cqrsflow.Aggregate(order.Aggregate), cqrsflow.Aggregate(sharedGuests),
		indexOf(none[*orderv1.OrderPaid](), none[*hotelv1.Registered]()))
	assert.ErrorContains(t, err, "only one of them has tenants")
}

// A start fails if the declaration has changed without the Version.
func TestDeclarationNamesEventsAndPersonalFields(t *testing.T) {
	index := indexOf(none[*hotelv1.Registered]())
	prog, err := program.New(cqrsflow.Aggregate(sharedGuests), personaldata.Part(), index)
	require.NoError(t, err)
	assert.Contains(t, prog.Indexes[0].Model.(readmodel.Declared).Declares(),
		"hotel.v1.Registered hotel.v1.Registered.email hotel.v1.Registered.name")
}
