package decider_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	benchv1 "github.com/cqrsflow/cqrsflow/internal/testkit/schemas/cqrsflow/bench/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

type (
	state     = *benchv1.AccountState
	deposit   = *benchv1.Deposit
	deposited = *benchv1.Deposited
)

// times returns a handler that credits a multiple of a deposit.
func times(n int64) decider.Option {
	return decider.Handle(func(_ decider.CommandInfo, _ state, d deposit) (decider.Events, error) {
		if d.Amount < 0 {
			return nil, event.Reject("negative", "%d", d.Amount)
		}

		return decider.Events{&benchv1.Deposited{Amount: n * d.Amount}}, nil
	})
}

var account = decider.New[state]("account", times(1), decider.Apply(func(s state, e deposited) {
	s.Balance += e.Amount
}))

func nothing[C proto.Message](options ...decider.CommandOption) decider.Option {
	return decider.Handle(func(decider.CommandInfo, state, C) (decider.Events, error) { return nil, nil }, options...)
}

func TestDecideAndEvolve(t *testing.T) {
	before := account.Fold(&benchv1.Deposited{Amount: 1}, &benchv1.Deposited{Amount: 2})
	events, err := account.Decide(decider.CommandInfo{}, before, &benchv1.Deposit{Amount: 4})
	if after := account.Evolve(before, events...); err != nil || after.Balance != 7 || before.Balance != 3 {
		t.Errorf("got the states %v and %v, %v, want the balances 3 and 7", before, after, err)
	}

	if _, err := account.Decide(decider.CommandInfo{}, before,
		&benchv1.Deposit{Amount: -1}); !strings.HasPrefix(fmt.Sprint(err), "negative") {
		t.Error(err)
	}

	if _, err := account.Decide(decider.CommandInfo{}, before, &orderv1.PayOrder{}); !errors.Is(err,
		event.ErrUnknownType) {
		t.Errorf("a command without a handler: got %v, want ErrUnknownType", err)
	}
}

// An event may share memory with the state, and a handler may keep and modify the event. The previous state must not
// change.
func TestHandlersGetCopies(t *testing.T) {
	a := decider.New[*orderv1.OrderState]("order",
		decider.Handle(func(_ decider.CommandInfo, s *orderv1.OrderState, _ *orderv1.PayOrder) (decider.Events, error) {
			return decider.Events{&orderv1.OrderPaid{Total: s.Total}}, nil
		}),
		decider.Apply(func(s *orderv1.OrderState, e *orderv1.OrderPaid) { s.Total = e.Total; s.Total.Amount = "0" }))
	before := &orderv1.OrderState{Total: &typev1.Money{Amount: "7"}}
	events, _ := a.Decide(decider.CommandInfo{}, before, &orderv1.PayOrder{})
	after := aggregates.MustTypeOf(a).Evolve(before, events[0]).(*orderv1.OrderState)
	if after.Total.Amount != "0" || before.Total.Amount != "7" {
		t.Errorf("got the states %v and %v, want the amounts 7 and 0", before, after)
	}
}

// An event without a handler is an error, both when it is decided and when it is encoded.
func TestEventWithoutAHandler(t *testing.T) {
	a := decider.New[state]("account", times(1))
	_, decided := a.Decide(decider.CommandInfo{}, a.Fold(), &benchv1.Deposit{})
	_, _, _, encoded := aggregates.MustTypeOf(a).Codec.EncodeEvent(nil, &benchv1.Deposited{})
	for _, err := range []error{decided, encoded} {
		if !errors.Is(err, event.ErrUnknownType) ||
			!strings.Contains(err.Error(), "cqrsflow.bench.v1.Deposited has no handler") {
			t.Error(err)
		}
	}
}

func TestExtendIsContiguous(t *testing.T) {
	typ := aggregates.MustTypeOf(account)
	at := func(v event.Version) *event.Envelope {
		return &event.Envelope{
			Version: v,
			Type:    "cqrsflow.bench.v1.Deposited",
			Data:    fmt.Appendf(nil, `{"amount":%d}`, v),
		}
	}
	s, err := typ.EmptySnapshot(), error(nil)
	for v := event.Version(1); v <= 3; v++ {
		if s, err = typ.Extend(s, at(v)); err != nil {
			t.Fatal(err)
		}
	}

	for _, v := range []event.Version{3, 5} {
		if got, err := typ.Extend(s, at(v)); !errors.Is(err, event.ErrCorrupt) || got.Version != 3 {
			t.Errorf("version %d after 3: got %+v, %v, want ErrCorrupt and version 3", v, got, err)
		}
	}

	if _, err := typ.Extend(s, &event.Envelope{Version: 4, Type: "other"}); !errors.Is(err, event.ErrUnknownType) {
		t.Error(err)
	}
	if s.State.(state).Balance != 6 || s.Version != 3 {
		t.Errorf("got %+v, want balance 6 and version 3", s)
	}
}

func TestNames(t *testing.T) {
	typ := aggregates.MustTypeOf(decider.New[state]("order", nothing[*orderv1.PlaceOrder](),
		nothing[*orderv1.AddLine](decider.Internal),
		nothing[*orderv1.PayOrder](decider.Named("settle"), decider.Example("{}")),
		nothing[*wrapperspb.UInt32Value]()))
	want := []aggregates.Command{
		{Type: "order.v1.PlaceOrder", Name: "place", Public: true},
		{Type: "order.v1.AddLine", Name: "add-line"},
		{Type: "order.v1.PayOrder", Name: "settle", Public: true, Example: "{}"},
		{Type: "google.protobuf.UInt32Value", Name: "u-int32-value", Public: true},
	}
	if !slices.Equal(typ.Commands, want) {
		t.Errorf("got %+v, want %+v", typ.Commands, want)
	}

	for name, want := range map[string]string{
		"ticket":  "tickets",
		"box":     "boxes",
		"match":   "matches",
		"company": "companies",
		"day":     "days",
	} {
		if got := aggregates.MustTypeOf(decider.New[state](name, times(1))).Plural; got != want {
			t.Errorf("the plural of %s is %s, want %s", name, got, want)
		}
	}
}

func TestSchemaEvolution(t *testing.T) {
	typ := aggregates.MustTypeOf(account.With(
		decider.Retire[*orderv1.OrderShipped](), decider.Ignore[*orderv1.OrderDelivered](),
		decider.Upcast(func(old *orderv1.OrderPaid, _ time.Time) (deposited, error) {
			return &benchv1.Deposited{Amount: int64(old.Units)}, nil
		})))
	s, err := typ.EmptySnapshot(), error(nil)
	for _, e := range [][2]string{{"OrderShipped"}, {"OrderPaid", `{"units":5}`}, {"OrderDelivered"}} {
		if s, err = typ.Extend(s, &event.Envelope{
			Version: s.Version + 1,
			Type:    "order.v1." + e[0],
			Data:    []byte(e[1]),
		}); err != nil {
			t.Fatal(err)
		}
	}

	if s.State.(state).Balance != 5 || len(typ.Events) != 4 ||
		!slices.Equal(typ.Appended, []string{"cqrsflow.bench.v1.Deposited", "order.v1.OrderDelivered"}) {
		t.Errorf("%+v; of %v, it appends %v", s, typ.Events, typ.Appended)
	}
}

// Promoting a variant is one line. The previous default remains available under its name.
func TestVariants(t *testing.T) {
	varied := account.With(nothing[*orderv1.PayOrder](), decider.Variant("v2", times(2)), decider.Variant("v3",
		times(3)))
	for want, a := range map[string]*decider.Aggregate[state]{
		"v1:4 v2:8 v3:12":   varied,
		"v2:8 v1:4 v3:12":   varied.With(decider.DefaultVariant("v2")),
		"old:20 v2:8 v3:12": varied.With(decider.BaseVariant("old"), times(5)),
	} {
		typ := aggregates.MustTypeOf(a)
		var got []string
		for _, name := range typ.Variants() {
			v, _ := typ.Variant(name)
			events, _ := v.Decide(wire.Command{}, &benchv1.Deposit{Amount: 4}, typ.Initial())
			got = append(got, fmt.Sprint(name, ":", events[0].(deposited).Amount))
			if _, err := v.Decide(wire.Command{}, &orderv1.PayOrder{}, typ.Initial()); err != nil {
				t.Errorf("variant %s did not fall back to the default handler: %v", name, err)
			}
		}

		if v, _ := typ.Variant(""); strings.Join(got, " ") != want || !strings.HasPrefix(want, v.Name) {
			t.Errorf("%v, want %s; the default is %s", got, want, v.Name)
		}

		if _, ok := typ.Variant("v9"); ok {
			t.Error("an undefined variant was found")
		}
	}
}

func TestMistakesAreReported(t *testing.T) {
	with := account.With
	for want, a := range map[string]*decider.Aggregate[state]{
		`the name is "Account"`:               decider.New[state]("Account", times(1)),
		"it has no commands":                  decider.New[state]("account"),
		`the plural is ""`:                    with(decider.Plural("")),
		"Version must be at least 1":          with(decider.Version(0)),
		"Deposit is defined twice":            with(times(1), times(2)),
		"Deposited is defined twice":          with(decider.Ignore[deposited](), decider.Retire[deposited]()),
		`are both named "deposit"`:            with(nothing[*orderv1.PayOrder](decider.Named("deposit"))),
		`order.v1.PayOrder is "Pay"`:          with(nothing[*orderv1.PayOrder](decider.Named("Pay"))),
		"Handle needs a generated type":       with(nothing[proto.Message]()),
		"takes the state *orderv1.OrderState": with(decider.Apply(func(*orderv1.OrderState, deposited) {})),
		"Assigns takes order.v1.PlaceOrder":   with(decider.Assigns("owner", (*orderv1.PlaceOrder).GetCustomer)),
		"OrderShipped, which has no handler": with(decider.Upcast(func(
			*orderv1.OrderPaid,
			time.Time,
		) (*orderv1.OrderShipped, error) {
			return nil, nil
		})),
		`"v1" is defined twice`:                    with(decider.Variant("v1", times(2))),
		`a variant is "a=b"`:                       with(decider.Variant("a=b", times(2))),
		"can only have decider.Handle":             with(decider.Variant("v2", decider.Ignore[deposited]())),
		`"v2" handles order.v1.PayOrder`:           with(decider.Variant("v2", nothing[*orderv1.PayOrder]())),
		`DefaultVariant "v9"`:                      with(decider.DefaultVariant("v9")),
		"Deposited → cqrsflow.bench.v1.Deposited)": with(upcast[deposited, deposited]()),
		"cycle (order.v1.OrderPaid → order.v1.OrderShipped → order.v1.OrderPaid)": with(
			upcast[*orderv1.OrderPaid, *orderv1.OrderShipped](), upcast[*orderv1.OrderShipped, *orderv1.OrderPaid]()),
		"option 1 is nil":                      with(nil),
		"Handle for order.v1.PayOrder is nil":  with(decider.Handle[state, *orderv1.PayOrder](nil)),
		"Apply for order.v1.OrderPaid is nil":  with(decider.Apply[state, *orderv1.OrderPaid](nil)),
		"Upcast for order.v1.OrderPaid is nil": with(decider.Upcast[*orderv1.OrderPaid, deposited](nil)),
		"Attributes is nil":                    with(decider.Attributes[state](nil)),
		"Example of order.v1.PayOrder":         with(nothing[*orderv1.PayOrder](decider.Example(`{"typo": 1}`))),
	} {
		if err := a.Err(); !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// upcast returns an upcaster that is never called.
func upcast[Old, New proto.Message]() decider.Option {
	return decider.Upcast(func(Old, time.Time) (next New, err error) { return next, nil })
}
