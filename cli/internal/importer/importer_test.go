package importer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/app/catalog"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
	"github.com/cqrsflow/cqrsflow/internal/wire"
)

// shop is a Publisher that decides commands itself, in order, and responds from another goroutine.
type shop struct {
	queue chan func()
	wait  sync.WaitGroup

	mu     sync.Mutex
	status map[event.StreamID]string
	ids    map[string]bool
	forget bool
	// fail is called before each command is decided. If it returns an error, the command has no outcome.
	fail func(c wire.Command) error
	seen []wire.Command
	body map[string][]byte
}

func newShop(t *testing.T) *shop {
	o := &shop{
		queue:  make(chan func(), 16),
		status: map[event.StreamID]string{},
		ids:    map[string]bool{},
		body:   map[string][]byte{},
	}
	o.wait.Go(func() {
		for f := range o.queue {
			f()
		}
	})
	t.Cleanup(func() { close(o.queue); o.wait.Wait() })
	return o
}

func (o *shop) Enqueue(
	ctx context.Context,
	c wire.Command,
	aggregate, contentType string,
	body []byte,
	done func(wire.Outcome, error),
) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if aggregate != "order" || contentType != "application/protobuf" {
		return fmt.Errorf("aggregate %q, content type %q", aggregate, contentType)
	}

	o.queue <- func() { done(o.decide(c, body)) }
	return nil
}

func (o *shop) decide(c wire.Command, body []byte) (wire.Outcome, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.fail != nil {
		if err := o.fail(c); err != nil {
			return wire.Outcome{}, err
		}
	}

	o.seen = append(o.seen, c)
	o.body[c.ID] = body
	if o.ids[c.ID] && !o.forget {
		return wire.Outcome{Kind: event.Accepted, Replayed: true}, nil
	}

	reject := func(code string) (wire.Outcome, error) {
		return wire.Outcome{Kind: event.Rejected, Code: code, Message: "no"}, nil
	}
	switch status := o.status[c.Stream]; {
	case c.Type == "order.v1.PlaceOrder" && status != "":
		return reject("order_already_placed")
	case c.Type == "order.v1.PlaceOrder":
		o.status[c.Stream] = "placed"
	case status == "":
		return reject("order_not_found")
	case status != "placed":
		return reject("order_already_" + status)
	default:
		o.status[c.Stream] = "paid"
	}

	o.ids[c.ID] = true
	return wire.Outcome{Kind: event.Accepted}, nil
}

// orders returns the commands that place and pay n orders.
func orders(n int) (all []catalog.Imported) {
	for i := range n {
		id := event.StreamID(fmt.Sprint("o-", i+1))
		at := time.Date(1997, 1, 1+i, 0, 0, 0, 0, time.UTC)
		all = append(all, catalog.Imported{
			ID:            string(id) + "-place",
			Stream:        id,
			Time:          at,
			Body:          &orderv1.PlaceOrder{Customer: "ada"},
			DuplicateCode: "order_already_placed",
		},
			catalog.Imported{
				ID:            string(id) + "-pay",
				Stream:        id,
				Time:          at,
				Body:          &orderv1.PayOrder{},
				DuplicateCode: "order_already_paid",
			})
	}

	return all
}

func run(ctx context.Context, s *shop, n int, completed func(int)) (Report, error) {
	return Run(ctx, s, shoptest.Types(), orders(n), completed)
}

func TestImport(t *testing.T) {
	s := newShop(t)
	var completed atomic.Int64
	r, err := run(t.Context(), s, 2, func(n int) { completed.Add(int64(n)) })
	if err != nil {
		t.Fatal(err)
	}

	if d := cmp.Diff(Report{
		Commands: 4,
		Accepted: 4,
		Rejected: map[string]int{},
	}, r); d != "" || completed.Load() != 4 || r.String() != "4 commands: 4 accepted" {
		t.Errorf("%d commands completed; %s (-want +got):\n%s", completed.Load(), &r, d)
	}

	day := func(d int) time.Time { return time.Date(1997, 1, d, 0, 0, 0, 0, time.UTC) }
	commands := []wire.Command{
		{ID: "o-1-place", Type: "order.v1.PlaceOrder", Stream: "o-1", Time: day(1)},
		{ID: "o-1-pay", Type: "order.v1.PayOrder", Stream: "o-1", Time: day(1)},
		{ID: "o-2-place", Type: "order.v1.PlaceOrder", Stream: "o-2", Time: day(2)},
		{ID: "o-2-pay", Type: "order.v1.PayOrder", Stream: "o-2", Time: day(2)},
	}
	if d := cmp.Diff(commands, s.seen); d != "" {
		t.Errorf("commands (-want +got):\n%s", d)
	}

	body := &orderv1.PlaceOrder{}
	if err := proto.Unmarshal(s.body["o-2-place"], body); err != nil || body.GetCustomer() != "ada" {
		t.Errorf("body %v, %v", body, err)
	}
}

func TestSecondImportChangesNothing(t *testing.T) {
	for _, forget := range []bool{false, true} {
		s := newShop(t)
		if _, err := run(t.Context(), s, 3, nil); err != nil {
			t.Fatal(err)
		}

		s.forget = forget
		r, err := run(t.Context(), s, 3, nil)
		if err != nil || r.AlreadyImported != 6 ||
			!strings.HasSuffix(r.String(), "everything had been imported before, nothing changed") {
			t.Errorf("IDs forgotten %v: %s, %v", forget, &r, err)
		}
	}
}

// A command that no aggregate of the program accepts is a mistake of the program.
func TestImportOfAnUnknownCommand(t *testing.T) {
	all := []catalog.Imported{{ID: "x", Stream: "x", Body: &orderv1.OrderPaid{}}}
	if _, err := Run(t.Context(), newShop(t), shoptest.Types(), all, nil); !errors.Is(err, event.ErrConfig) ||
		!strings.Contains(err.Error(), "order.v1.OrderPaid") {
		t.Errorf("%v", err)
	}
}

// A command without an outcome is published again, and so is the payment that was rejected because its order was
// missing.
func TestImportRepeatsWhatGotNoOutcome(t *testing.T) {
	o := newShop(t)
	failures := 1
	o.fail = func(c wire.Command) error {
		if c.ID == "o-2-place" && failures > 0 {
			failures--
			return fmt.Errorf("%w: away", event.ErrUnavailable)
		}

		return nil
	}
	var completed atomic.Int64
	r, err := run(t.Context(), o, 3, func(n int) { completed.Add(int64(n)) })
	if err != nil || r.Accepted != 6 {
		t.Errorf("%s, %v, want 6 accepted", &r, err)
	}
	if completed.Load() != 6 {
		t.Errorf("%d commands completed, want 6", completed.Load())
	}
	if o.status["o-2"] != "paid" {
		t.Errorf("order 2 is %q", o.status["o-2"])
	}
}

func TestImportIncomplete(t *testing.T) {
	o := newShop(t)
	o.status["o-1"] = "cancelled"
	o.fail = func(c wire.Command) error {
		if c.ID == "o-2-pay" {
			return fmt.Errorf("%w: gone", event.ErrOutcomeUnknown)
		}

		return nil
	}
	r, err := run(t.Context(), o, 3, nil)
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "first: o-1-pay: order_already_cancelled: no") {
		t.Errorf("error %v", err)
	}

	if d := cmp.Diff(map[string]int{"order_already_cancelled": 1}, r.Rejected); d != "" || r.Failed != 1 ||
		r.AlreadyImported != 1 || r.Accepted != 3 {
		t.Errorf("%s (%+v)", &r, r)
	}
}

func TestImportStopsWithItsContext(t *testing.T) {
	o := newShop(t)
	ctx, cancel := context.WithCancel(t.Context())
	o.fail = func(wire.Command) error { cancel(); return nil }
	r, err := run(ctx, o, 1000, nil)
	if !errors.Is(err, context.Canceled) || r.Failed == 0 || r.Accepted == 0 {
		t.Errorf("%s, %v, want it cancelled half-way", &r, err)
	}
}

func TestRepeatedIDIsRejectedBeforeAnythingIsPublished(t *testing.T) {
	s := newShop(t)
	all := orders(2)
	all[3].ID = all[2].ID

	_, err := Run(t.Context(), s, shoptest.Types(), all, nil)
	if !errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), "commands 3 and 4") {
		t.Errorf("got %v, want an error that names commands 3 and 4", err)
	}
	if len(s.seen) > 0 {
		t.Errorf("%d commands were published, want none", len(s.seen))
	}
}
