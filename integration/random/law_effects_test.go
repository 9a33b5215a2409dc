//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// effect is an event that has a cause, and that the log may therefore have once.
type effect struct {
	stream stream
	event  body
	// required is true if the log must have the event.
	required bool
	// queues are the dead letters in which the effect can wait. An operator who drops one gives up the effect.
	queues []queue
}

// cause returns the consumer that brings about the effect, and the ref of the event or record that it handles.
func (e effect) cause() (consumer, ref string) {
	if len(e.queues) == 0 {
		return "", ""
	}

	// The lines of a payout belong to one event.
	ref, _, _ = strings.Cut(e.event.GetRef(), "/line")
	return e.queues[0].consumer, ref
}

// effectID identifies an effect.
type effectID struct {
	stream    stream
	kind, ref string
}

func idOf(s stream, event body) effectID {
	return effectID{s, string(proto.MessageName(event).Name()), event.GetRef()}
}

// checkEffects requires that each event has a cause, and that no required effect is missing. The interest of each
// minute within the period of the faults is required. The credits whose refs are in rejected are not.
func checkEffects(f facts, log eventLog, rejected map[string]bool, faults period, now time.Time) error {
	effects := slices.Concat(effectsOfCalls(f), effectsOfEvents(log, now), effectsOfInterest(faults, now))
	expected := map[effectID]effect{}
	for _, e := range effects {
		expected[idOf(e.stream, e.event)] = e
	}

	found := map[effectID]bool{}
	for s, events := range log {
		isDeleted := false
		for _, message := range events {
			isDeleted = isDeleted || proto.MessageName(message) == "cqrsflow.v1.Deleted"
			event, isBankEvent := message.(body)
			if !isBankEvent {
				continue
			}

			id := idOf(s, event)
			want, hasCause := expected[id]
			switch {
			case isDeleted:
				return lawEffects.violated("%v follows the deletion of its stream", id)
			case !hasCause:
				// The cause may be an event that was recorded after its topic was read.
				return lawEffects.unmet("%v has no cause", id)
			case !proto.Equal(withoutPeople(event), withoutPeople(want.event)):
				return lawEffects.violated("%v is {%v}, want {%v}", id, event, want.event)
			}

			found[id] = true
		}
	}

	missing := slices.DeleteFunc(effects, func(e effect) bool {
		return !e.required || found[idOf(e.stream, e.event)] || rejected[e.event.GetRef()]
	})
	return checkAllWereGivenUp(missing, f.drops(), f.skips)
}

// checkAllWereGivenUp uses up one drop, or one event that a seek has skipped, for each missing effect.
func checkAllWereGivenUp(missing []effect, drops map[queue]int, skips map[string]int) error {
	var errs []error
	skipped := map[string][]string{}
	for _, e := range missing {
		consumer, cause := e.cause()
		dropped := slices.IndexFunc(e.queues, func(q queue) bool { return drops[q] > 0 })
		switch {
		case slices.Contains(skipped[consumer], cause):
		case dropped >= 0:
			if dropped == len(e.queues)-1 { // an earlier queue has a whole event, which causes several effects
				drops[e.queues[dropped]]--
			}
		case len(skipped[consumer]) < skips[consumer]:
			skipped[consumer] = append(skipped[consumer], cause)
		default:
			errs = append(errs, lawEffects.unmet("%v is missing", idOf(e.stream, e.event)))
		}
	}

	return errors.Join(errs...)
}

// checkRepetitions requires that no cause has an effect twice. It identifies an effect by its ref, which is a business
// reference and not the ID of a command. Neither a fault nor the end of the deduplication window is an excuse.
func checkRepetitions(events []message) error {
	var errs []error
	found := map[effectID]bool{}
	for _, e := range events {
		event, isBankEvent := e.body.(body)
		if !isBankEvent {
			continue
		}

		id := idOf(e.stream, event)
		if found[id] {
			errs = append(errs, lawEffects.violated("%v is in the log twice; %s has repeated it", id, senderOf(e)))
		}

		found[id] = true
	}

	return errors.Join(errs...)
}

// senderOf returns the consumer that has caused an event, or else the event's principal.
func senderOf(e message) string {
	switch principal := e.record.Headers["cqrs-auth"]; {
	case principal == reactorPrincipal:
		return bank.Reactor
	case principal == inboundPrincipal:
		return bank.Inbound
	case principal == applicationPrincipal && e.stream.id != bank.InterestAccount:
		return bank.Subscriber
	default:
		return principal
	}
}

// checkWaivers requires that a rejected command stays without effect once the operator has dealt with it.
func checkWaivers(f facts, events []message) error {
	// A second attempt can be on its way while the operator drops the dead letter of the first one.
	if f.mayDelayCommands() {
		return nil
	}

	var errs []error
	for _, w := range f.waivers {
		isViolation := func(e message) bool {
			// The account can reject a record, and accept its copy before the operator has seen the dead letter.
			isEarlierCopy := w.consumer == bank.Inbound && f.hasResentDeposits && e.recorded().Before(w.decided)
			return isCredit(e.body, w.ref) && !isEarlierCopy
		}
		if f.stands(w.decided) && slices.ContainsFunc(events, isViolation) {
			errs = append(errs,
				lawEffects.violated("%s has carried out %s after its rejection was settled", w.consumer, w.ref))
		}
	}

	return errors.Join(errs...)
}

func effectsOfCalls(f facts) (effects []effect) {
	for _, c := range f.calls {
		switch {
		case c.deposit != nil:
			effects = append(effects, effect{c.stream, c.event, true, []queue{{bank.Inbound, c.deposit.Ref}}})
		case !c.refused:
			effects = append(effects, effect{stream: c.stream, event: c.event, required: f.stands(c.accepted)})
		}
	}

	return effects
}

// checkDueTimes requires that a payout closes at the effective time of its deadline, however late that has fired.
func checkDueTimes(events []message) error {
	due := map[stream]time.Time{}
	for _, e := range events {
		switch body := e.body.(type) {
		case *bankv1.Ordered:
			due[e.stream] = body.ClosesAt.AsTime()
		case *bankv1.Closed:
			effective, err := time.Parse(time.RFC3339, e.record.Headers["ce_time"])
			if err != nil || effective.Sub(due[e.stream]).Abs() >= time.Microsecond {
				return lawEffects.violated("%v has closed as of %v, want %v", e.stream, effective, due[e.stream])
			}
		}
	}

	return nil
}

// effectsOfEvents states the rules of the program's transaction, reactor, subscriber and deadline a second time.
func effectsOfEvents(log eventLog, now time.Time) (effects []effect) {
	for source, events := range log {
		bonus := func(ref string) effect {
			return credit(source, ref+"/bonus", 1, queue{bank.Subscriber, source.String()})
		}
		payment := func(id, ref string, amount int32) effect {
			to := account(source.tenant, id)
			return credit(to, ref, amount, queue{bank.Reactor, source.String()}, queue{bank.Reactor, to.String()})
		}

		for _, event := range events {
			switch e := event.(type) {
			case *bankv1.Debited:
				effects = append(effects, credit(account(source.tenant, e.To), e.Ref+"/in", e.Amount), bonus(e.Ref))
			case *bankv1.Rewarded:
				effects = append(effects, bonus(e.Ref))
			case *bankv1.Paid:
				to := account(source.tenant, e.Account)
				fee := credit(to, e.Ref+"/fee", -e.Amount, queue{bank.Subscriber, source.String()})
				effects = append(effects, payment(e.Account, e.Ref+"/charge", -e.Amount), fee)
			case *bankv1.Closed:
				effects = append(effects, payment(e.Account, e.Ref+"/refund", 1))
			case *bankv1.Ordered:
				for _, line := range e.Lines {
					effects = append(effects, payment(line.Account, line.Ref, line.Amount))
				}

				if e.ClosesAt.AsTime().Sub(now) < imminentClosing {
					closed := &bankv1.Closed{Ref: e.Ref, Account: e.Account}
					effects = append(effects, effect{stream: source, event: closed, required: true})
				}
			}
		}
	}

	return effects
}

func effectsOfInterest(faults period, now time.Time) (effects []effect) {
	// The first minute is the one in which the system began to start.
	const longestStart = 5 * time.Minute
	for at := faults.from.Add(-longestStart).Truncate(time.Minute); at.Before(now); at = at.Add(time.Minute) {
		for _, tenant := range bank.Tenants {
			e := credit(account(tenant, bank.InterestAccount), fmt.Sprintf("%s-interest-%d", tenant, at.Unix()), 1)
			e.required = at.After(faults.from) && at.Before(faults.to)
			effects = append(effects, e)
		}
	}

	return effects
}

func credit(to stream, ref string, amount int32, queues ...queue) effect {
	return effect{stream: to, event: &bankv1.Credited{Ref: ref, Amount: amount}, required: true, queues: queues}
}

// withoutPeople returns a copy of an event without its people, whom the law of the rows checks.
func withoutPeople(event body) proto.Message {
	clone := proto.Clone(event)
	switch e := clone.(type) {
	case *bankv1.Credited:
		e.Person = nil
	case *bankv1.Closed:
		e.Payer = nil
	case *bankv1.Ordered:
		e.Payer = nil
		for _, line := range e.Lines {
			line.Payee = nil
		}
	}

	return clone
}

// checkOutbound requires that the outbound topic has the credits of each account once, in order. After a restore or a
// seek, it can also have repetitions, and credits that a restore has undone. It can lack as many as seeks have skipped.
func checkOutbound(log eventLog, records []validate.Record, mayRepeat bool, skips int) error {
	published := map[string][]string{}
	for _, record := range records {
		published[record.Key] = append(published[record.Key], string(record.Value))
	}

	return checkCredits("the outbound topic", log, published, mayRepeat, skips)
}

// checkWebhooks requires that the webhook of each account has got its credits at least once, in order.
func checkWebhooks(log eventLog, deliveries string, skips int) error {
	delivered := map[string][]string{}
	for line := range strings.Lines(deliveries) {
		account, ref, _ := strings.Cut(strings.TrimSpace(line), " ")
		delivered[account] = append(delivered[account], ref)
	}

	return checkCredits("the webhook", log, delivered, true, skips)
}

// checkCredits compares the refs that a receiver has got for each account with the credits in the log.
func checkCredits(receiver string, log eventLog, received map[string][]string, mayRepeat bool, skips int) error {
	for s, events := range log {
		var want []string
		for _, event := range events {
			if credited, ok := event.(*bankv1.Credited); ok {
				want = append(want, credited.Ref)
			}
		}

		got := received[s.tenant+"/"+s.id]
		skips -= countMissing(want, got)
		if skips < 0 || (!mayRepeat && !slices.Equal(got, want)) {
			return lawEffects.unmet("%s has %v for %v, want %v", receiver, got, s, want)
		}
	}

	return nil
}

// countMissing returns how many elements must be removed from want, so that got has the others in the same order.
func countMissing(want, got []string) int {
	// common[i] is the length of the longest common subsequence of want[:i] and the part of got that has been read.
	common := make([]int, len(want)+1)
	for _, element := range got {
		before := slices.Clone(common)
		for i := range want {
			common[i+1] = max(common[i], before[i+1])
			if want[i] == element {
				common[i+1] = before[i] + 1
			}
		}
	}

	return len(want) - common[len(want)]
}
