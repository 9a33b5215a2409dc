package order

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/money"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// ordered contains the fields that AddLine and the lines of PlaceOrder share.
type ordered interface {
	GetSku() string
	GetName() string
	GetQuantity() int32
	GetPrice() *typev1.Money
	GetTotal() *typev1.Money
}

// lineOf returns the line with its total, which is either given or quantity times price.
func lineOf(line ordered) (*orderv1.LineItem, money.Amount, error) {
	amount, err := lineTotal(line)
	if err != nil {
		return nil, money.Amount{}, rejectAmount("line "+line.GetSku(), err)
	}

	return &orderv1.LineItem{
		Sku:      line.GetSku(),
		Name:     line.GetName(),
		Quantity: line.GetQuantity(),
		Total:    amount.Proto(),
	}, amount, nil
}

func lineTotal(line ordered) (money.Amount, error) {
	if line.GetTotal() != nil {
		return money.Of(line.GetTotal())
	}

	price, err := money.Of(line.GetPrice())
	if err != nil {
		return money.Amount{}, err
	}

	return price.Times(int64(line.GetQuantity()))
}

// linesOf returns the lines of a new order, and their sum.
func linesOf(ordered []*orderv1.Line) (lines []*orderv1.LineItem, total money.Amount, err error) {
	lines = make([]*orderv1.LineItem, 0, len(ordered))
	seen := make(map[string]bool, len(ordered))
	for i, requested := range ordered {
		if seen[requested.GetSku()] {
			return nil, total, event.Reject(CodeLineExists, "sku %s appears twice", requested.GetSku())
		}

		seen[requested.GetSku()] = true
		line, amount, err := lineOf(requested)
		if err != nil {
			return nil, total, err
		}
		if i == 0 {
			total.Currency = amount.Currency
		}

		if total, err = total.Add(amount); err != nil {
			return nil, total, rejectAmount("line "+requested.GetSku(), err)
		}

		lines = append(lines, line)
	}

	return lines, total, nil
}

// rejectAmount turns errors about the size and currency of amounts into rejections. Text that is not an amount does not
// get here, because the schema's rules are checked first.
func rejectAmount(subject string, err error) error {
	switch {
	case errors.Is(err, money.ErrTooLarge):
		return event.Reject(CodeAmountTooLarge, "%s: %v", subject, err)
	case errors.Is(err, money.ErrCurrency):
		return event.Reject(CodeCurrencyMismatch, "%s: all lines must have one currency: %v", subject, err)
	}

	return fmt.Errorf("%s: %w", subject, err)
}

func addLine(c decider.CommandInfo, s *State, cmd *orderv1.AddLine) (decider.Events, error) {
	if s.Status != placed {
		return nil, notNow(c, s, CodeAlreadyPaid)
	}
	if indexOf(s, cmd.GetSku()) >= 0 {
		return nil, event.Reject(CodeLineExists, "order %s already has a line with sku %s", c.Stream, cmd.GetSku())
	}

	if len(s.GetLines()) >= MaxLines {
		return nil, event.Reject(CodeTooManyLines, "order %s has %d lines; more are not allowed",
			c.Stream, len(s.GetLines()))
	}

	line, amount, err := lineOf(cmd)
	if err != nil {
		return nil, err
	}

	total, err := money.Of(s.GetTotal())
	if err != nil {
		return nil, fmt.Errorf("the order's total: %w", err)
	}

	if _, err := total.Add(amount); err != nil {
		return nil, rejectAmount("line "+cmd.GetSku(), err)
	}

	return decider.Events{&orderv1.LineAdded{Line: line, AddedAt: timestamppb.New(c.Time)}}, nil
}

func removeLine(c decider.CommandInfo, s *State, cmd *orderv1.RemoveLine) (decider.Events, error) {
	if s.Status != placed {
		return nil, notNow(c, s, CodeAlreadyPaid)
	}

	switch {
	case indexOf(s, cmd.GetSku()) < 0:
		return nil, event.Reject(CodeLineNotFound, "order %s has no line with sku %s", c.Stream, cmd.GetSku())
	case len(s.GetLines()) == 1:
		return nil, event.Reject(CodeHasOneLine, "sku %s is the only line of order %s; cancel the order instead",
			cmd.GetSku(), c.Stream)
	}

	return decider.Events{&orderv1.LineRemoved{Sku: cmd.GetSku(), RemovedAt: timestamppb.New(c.Time)}}, nil
}

// indexOf returns the index of the line with that sku, or -1.
func indexOf(s *State, sku string) int {
	for i, l := range s.GetLines() {
		if l.GetSku() == sku {
			return i
		}
	}

	return -1
}

// units returns the sum of the lines' quantities. It fits, because there are at most MaxLines lines of at most
// 1,000,000 units.
func units(s *State) (n int32) {
	for _, l := range s.GetLines() {
		n += l.GetQuantity()
	}

	return n
}
