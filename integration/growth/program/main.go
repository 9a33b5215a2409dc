// Command program is the application that the benchmark of growth measures. GROWTH_APPLICATION selects its parts.
package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/cli"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/replies"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/school"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/baskets"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	orderv2 "github.com/cqrsflow/cqrsflow/examples/shop/order/v2"
	"github.com/cqrsflow/cqrsflow/examples/shop/orderlines"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/gateway"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotelapp"
	"github.com/cqrsflow/cqrsflow/variants/compare"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

func main() {
	common := append(controlParts(), gateway.Part(), console.Part(), accounts.Part())
	cli.Main(append(applicationParts(os.Getenv("GROWTH_APPLICATION")), common...)...)
}

func applicationParts(name string) []cqrsflow.Part {
	switch name {
	case "shop":
		revenue := compare.Metric{Aggregate: order.Name, Name: "revenue", Title: "Revenue", Of: order.Revenue}
		return append(shop.Parts(), goAPI(order.Aggregate), experiments.Part(), compare.Part(revenue))
	case "search":
		return append(shop.Parts(), goAPI(order.Aggregate), elasticsearch.Part(orderlines.Index, baskets.Index),
			cqrsflow.Query(orderlines.OverTime), cqrsflow.Query(baskets.ByLoyalty))
	case "replies":
		return append(shop.Parts(), replies.Part())
	case "hotel":
		return hotelapp.Parts(personaldata.Part())
	case "school":
		return school.Parts()
	default:
		return []cqrsflow.Part{
			cqrsflow.Aggregate(unlimitedOrders, cqrsflow.List("customer"), cqrsflow.Search("lines.name")),
			goAPI(unlimitedOrders), subscriber.Part(calls),
		}
	}
}

// unlimitedOrders have no rules. A note replaces the previous one, so notes lengthen only the stream. Lines also
// enlarge the state.
var unlimitedOrders = decider.New[*order.State](order.Name,
	decider.Handle(func(_ decider.CommandInfo, _ *order.State, cmd *orderv1.AnnotateOrder) (decider.Events, error) {
		return decider.Events{&orderv2.OrderAnnotated{Note: &orderv2.Note{Text: cmd.Text}}}, nil
	}),
	decider.Handle(func(_ decider.CommandInfo, _ *order.State, cmd *orderv1.AddLine) (decider.Events, error) {
		line := &orderv1.LineItem{Sku: cmd.Sku, Name: cmd.Name, Quantity: cmd.Quantity, Total: cmd.Price}
		return decider.Events{&orderv1.LineAdded{Line: line}}, nil
	}),
	decider.Apply(func(s *order.State, e *orderv2.OrderAnnotated) { s.Notes = []*orderv2.Note{e.Note} }),
	decider.Apply(func(s *order.State, e *orderv1.LineAdded) { s.Lines = append(s.Lines, e.Line) }))

// calls is a subscriber whose first call fails for each stream whose ID begins with "dead".
var calls = subscriber.Spec{Name: "calls", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(call)}}

var failedStreams sync.Map

func call(_ context.Context, e *event.Recorded, _ *orderv1.LineAdded) error {
	if !strings.HasPrefix(string(e.Stream), "dead") {
		return nil
	}
	if _, hasFailed := failedStreams.LoadOrStore(e.Stream, true); hasFailed {
		return nil
	}

	return consumers.DeadLetter(errors.New("the provider has refused the call"))
}
