//go:build integration || full

package soak_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// The amounts that the program's own parts send, in cents.
const (
	giftCents   = 500
	refundCents = 7
	grantCents  = 1
)

// inputs is everything that the test has asked of the system.
type inputs struct {
	// calls has the calls by their command ID.
	calls  map[string]*call
	erased []stream
	// ended is when the load ended.
	ended time.Time
}

// replay lets the model decide all commands in the order of the log. The model must then have the same rejections and
// the same events as the log.
type replay struct {
	inputs
	model    *model
	versions map[stream]int64
	// codes contains the results of each call's attempts, by command ID.
	codes map[string][]string
	// pending contains the commands that the reactor, the subscriber and the deadline still have to send, by cause.
	pending map[string]command
	// enrolments contains the records that the outbound topic must have, by key.
	enrolments map[string][]string
	// lastPayments has the latest accepted payment of each bank account to each tenant.
	lastPayments map[string]*call
	counts       map[string]int
}

// replayLog returns an error if the log has anything that the inputs do not explain. To find out whether the log lacks
// something, call checkComplete.
func replayLog(in inputs, decisions []decision) (*replay, error) {
	r := &replay{
		inputs:       in,
		model:        &model{states: map[stream]proto.Message{}},
		versions:     map[stream]int64{},
		codes:        map[string][]string{},
		pending:      map[string]command{},
		enrolments:   map[string][]string{},
		lastPayments: map[string]*call{},
		counts:       map[string]int{},
	}
	for _, d := range decisions {
		if err := r.replayDecision(d); err != nil {
			return nil, fmt.Errorf("command %s, decided at %s: %w", d.commandID, d.time.Format(time.StampMicro), err)
		}
	}

	return r, nil
}

func (r *replay) replayDecision(d decision) error {
	if d.replayed && len(d.events) == 0 {
		r.counts["repeated commands that were recognized"]++
		return nil
	}

	if c := r.callOf(d); c != nil {
		return r.replayCall(c, d)
	}

	if len(d.events) == 0 {
		return nil // a part of the program has repeated its work, without an effect
	}

	source, caused, ok := r.causeOf(d.events[0])
	if !ok {
		return fmt.Errorf("nothing has asked for %v, or it has happened twice", d.events)
	}

	r.counts["commands of "+source]++
	return r.decide(caused, d)
}

// callOf returns the call whose command was decided, or nil if the program itself has sent the command.
func (r *replay) callOf(d decision) *call {
	if len(d.events) > 0 {
		if toppedUp, ok := d.events[0].body.(*schoolv1.ToppedUp); ok {
			return r.calls[toppedUp.Payment]
		}
	}

	return r.calls[d.commandID]
}

func (r *replay) replayCall(c *call, d decision) error {
	id := c.commandID()
	// Policies are checked before the deduplication, so the repetition of an accepted command can be denied.
	if slices.Contains(r.codes[id], "") && d.code != denied {
		return fmt.Errorf("%v was decided again after it had been accepted", c)
	}

	r.codes[id] = append(r.codes[id], d.code)
	for _, e := range d.events {
		if want := "call=" + c.key; c.channel == viaAPI && e.metadata != want {
			return fmt.Errorf("%v has the metadata %q, want %q", e, e.metadata, want)
		}
	}

	if c.channel == viaBank && d.code == "" {
		// Each tenant has its own partition, and the log has no order across partitions.
		account := fmt.Sprint(c.caller, " to ", c.stream.tenant)
		if last := r.lastPayments[account]; last != nil && last.began.After(c.began) {
			return fmt.Errorf("the payment %v was overtaken by %v", c, last)
		}

		r.lastPayments[account] = c
	}

	if err := r.decide(c.command, d); err != nil {
		return fmt.Errorf("%v: %w", c, err)
	}

	return nil
}

// causeOf returns the command with which a part of the program has caused an event, and the name of that part.
func (r *replay) causeOf(e recorded) (source string, caused command, ok bool) {
	takePending := func(source, cause string) (string, command, bool) {
		pending, ok := r.pending[cause]
		delete(r.pending, cause)
		return source, pending, ok
	}

	switch body := e.body.(type) {
	case *schoolv1.Credited:
		return takePending("the reactor", e.origin)
	case *schoolv1.WalletOpened:
		return takePending("the subscriber", e.stream.String())
	case *orderv1.OrderShipped:
		return takePending("the deadline", e.stream.String())
	case *schoolv1.FeeCharged:
		return "workers", command{stream: e.stream, body: &schoolv1.ChargeFee{Month: body.Month}}, true
	case *schoolv1.ToppedUp:
		grant := command{stream: e.stream, body: &schoolv1.TopUp{Payment: body.Payment, Amount: grantCents}}
		return "workers", grant, strings.HasPrefix(body.Payment, grantPrefix)
	case *cqrsflowv1.Forgotten:
		return "erasures", command{stream: e.stream, body: &cqrsflowv1.Forget{}}, slices.Contains(r.erased, e.stream)
	}

	return "", command{}, false
}

// decide lets the model decide a command, and compares the result with the log's decision.
func (r *replay) decide(c command, d decision) error {
	code, changes := r.model.decide(c, circumstances{now: d.time, rate: rateOf(c, d)})
	if code != d.code {
		return fmt.Errorf("got the outcome %s, want %s", cmp.Or(d.code, "accepted"), cmp.Or(code, "accepted"))
	}
	if len(changes) != len(d.events) {
		return fmt.Errorf("got the events %v, want %v", d.events, changes)
	}

	for i, got := range d.events {
		r.versions[changes[i].stream]++
		want := recorded{change: changes[i], version: r.versions[changes[i].stream]}
		if got.stream != want.stream || got.version != want.version || !proto.Equal(got.body, want.body) {
			return fmt.Errorf("got the event %v, want %v", got, want)
		}

		r.counts["events"]++
		r.expectConsequences(got)
	}

	return nil
}

// rateOf returns the rate that an exchange was prepared with. A query has looked it up, so it can be any of the rates.
// If the event fits none of them, the result is zero, and the model expects another event.
func rateOf(c command, d decision) int32 {
	exchange, ok := c.body.(*schoolv1.Exchange)
	if !ok || len(d.events) == 0 {
		return 0
	}

	credited, _ := d.events[0].body.(*schoolv1.Credited)
	if rate := credited.GetAmount() / exchange.Units; slices.Contains(rates, rate) {
		return rate
	}

	return 0
}

// expectConsequences records the commands and the outbound records that an event must cause.
func (r *replay) expectConsequences(e recorded) {
	wallet := e.stream.sibling("wallet", e.stream.id)
	switch body := e.body.(type) {
	case *schoolv1.StudentRegistered:
		r.pending[wallet.String()] = command{stream: wallet, body: &schoolv1.OpenWallet{Balance: giftCents}}
	case *orderv1.OrderPaid:
		r.pending[e.stream.String()] = command{stream: e.stream, body: &orderv1.ShipOrder{}}
	case *schoolv1.CourseJoined:
		r.expectRecord(e.stream, body.Course, enrolmentRecord(e.stream.id, body.Course, e.time))
	case *schoolv1.CourseLeft:
		r.expectRecord(e.stream, body.Course, tombstone)
		origin := fmt.Sprintf("%v/%d", e.stream, e.version)
		r.pending[origin] = command{stream: wallet, body: &schoolv1.ReceivePayment{Amount: refundCents}}
	}
}

func (r *replay) expectRecord(student stream, course, record string) {
	key := student.tenant + "/" + student.id + "/" + course
	r.enrolments[key] = append(r.enrolments[key], record)
	r.counts["outbound records"]++
}
