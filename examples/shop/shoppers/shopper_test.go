//go:build integration || full

package shoppers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/examples/shop/order"
)

// people is a population that mostly accepts the fee or buys more.
var people = People{Buy: 0.55, TopUp: 0.4, Leave: 0.03}

// The same seed gives the same customers, and another seed gives others.
func TestCustomersAreTheSameEachTime(t *testing.T) {
	for n := range 50 {
		if a, b := New(1, n), New(1, n); !reflect.DeepEqual(a, b) {
			t.Fatalf("customer %d is %+v, and then %+v", n, a, b)
		}
	}

	if reflect.DeepEqual(New(1, 0).Items, New(2, 0).Items) && reflect.DeepEqual(New(1, 1).Items, New(2, 1).Items) ||
		New(1, 0).ID == New(2, 0).ID {
		t.Error("another seed gives the same customers")
	}
}

// Customers without a fee do the same under both variants. Those with a fee pay, buy more or leave, in the requested
// shares.
func TestResponses(t *testing.T) {
	const customers = 20_000
	var met, added, left, paid int
	for n := range customers {
		s := New(7, n)
		total := int64(0)
		for _, i := range s.Items {
			total += i
		}

		without := s.Respond(order.V1, people)
		with := s.Respond(order.V2, people)
		if without.Pays {
			paid++
		}

		if total >= order.FreeShippingFrom || !without.Pays {
			if with != without {
				t.Fatalf("%s, who has no fee, does %+v with v2, but %+v with v1", s.ID, with, without)
			}

			continue
		}

		met++
		switch {
		case with.Add > 0:
			added++
			if total+with.Add < order.FreeShippingFrom || !with.Pays {
				t.Fatalf("%s buys more, but does not avoid the fee: %d and %+v", s.ID, total, with)
			}
		case !with.Pays:
			left++
		}
	}

	if share := float64(paid) / customers; share < 0.54 || share > 0.56 {
		t.Errorf("%v pay without a fee", share)
	}

	if share := float64(left) / float64(met-added); share < 0.02 || share > 0.04 {
		t.Errorf("%v of those who pay the fee or leave, leave", share)
	}
	if added == 0 || met < customers/10 {
		t.Errorf("%d of %d buy more", added, met)
	}

	if err := (People{Buy: 2}).Check(); !errors.Is(err, event.ErrInvalid) {
		t.Error(err)
	}
}

// shop responds to batches of commands.
type shop struct {
	mu      sync.Mutex
	lines   []line
	rejects string
	// late is the number of requests that end with a timeout.
	late int
}

func (s *shop) send(_ context.Context, lines []byte) ([]byte, error) {
	var out bytes.Buffer
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, text := range bytes.Split(bytes.TrimSpace(lines), []byte("\n")) {
		var l line
		if err := json.Unmarshal(text, &l); err != nil {
			return nil, err
		}

		s.lines = append(s.lines, l)
		if i == 0 && s.late > 0 {
			s.late--
			fmt.Fprintln(&out, `{"status":504,"code":"outcome_unknown","detail":"there is no outcome yet"}`)
			continue
		}

		if l.CommandID == s.rejects {
			fmt.Fprintln(&out, `{"status":409,"code":"order_cancelled","detail":"it is cancelled"}`)
			continue
		}

		fmt.Fprintf(&out, `{"status":200,"position":"order/%d@%d"}`+"\n", len(s.lines)%2, i)
	}

	return out.Bytes(), nil
}

func TestVisits(t *testing.T) {
	s := &shop{}
	v := Visits{Seed: 1, Customers: 250, People: people, Variant: func(string) string { return order.V2 }, Send: s.send}
	r, err := v.Run(t.Context())
	if err != nil || r.Customers != 250 || r.Paid+r.Cancelled != 250 || len(r.Latest) != 2 {
		t.Fatalf("%+v, %v", r, err)
	}

	of := map[string][]string{}
	for _, l := range s.lines {
		of[l.ID] = append(of[l.ID], l.Command)
		if l.Unit != "shopper-"+strings.TrimPrefix(l.ID, "shop-") || l.CommandID != l.ID+"-"+l.Command {
			t.Errorf("%+v", l)
		}
	}

	lives := map[string]int{}
	for _, life := range of {
		lives[strings.Join(life, " ")]++
	}

	if len(lives) != 3 || lives["place pay"]+lives["place add-line pay"] != r.Paid ||
		lives["place cancel"] != r.Cancelled || lives["place add-line pay"] != r.ToppedUp {
		t.Errorf("%v, %+v", lives, r)
	}

	s.rejects = "shop-1-7-place"
	if _, err := v.Run(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "place of shop-1-7: it is cancelled (order_cancelled)") {
		t.Error(err)
	}

	// On another occasion, the same customers place other orders.
	before := len(s.lines)
	v.Occasion = "shipping/2"
	if _, err := v.Run(t.Context()); err != nil {
		t.Error(err)
	}

	for _, l := range s.lines[before:] {
		if of[l.ID] != nil || !strings.HasPrefix(l.CommandID, l.ID) {
			t.Fatalf("%s was placed before, or its command is %s", l.ID, l.CommandID)
		}
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := v.Run(ended); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// If the shop does not respond in time, the same commands are sent again, up to a maximum number of attempts.
func TestABusyShopIsAskedAgain(t *testing.T) {
	s := &shop{late: 2}
	v := Visits{Seed: 1, Customers: 3, People: people, Variant: func(string) string { return order.V1 }, Send: s.send}
	if r, err := v.Run(t.Context()); err != nil || r.Customers != 3 {
		t.Errorf("%+v, %v", r, err)
	}

	s.late = maxAttempts
	if _, err := v.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "outcome_unknown") {
		t.Error(err)
	}
}
