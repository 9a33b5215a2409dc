//go:build integration || full

package random_test

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// handledEvents has the names of the event types that each consumer of events handles.
var handledEvents = map[string][]protoreflect.Name{
	bank.Reactor:    {"Ordered", "Closed", "Paid"},
	bank.Subscriber: {"Debited", "Rewarded", "Paid"},
	bank.Webhooks:   {"Credited"},
	bank.Contacts:   {"Credited", "Forgotten"},
	bank.Outbound:   {"Credited"},
}

// checkSeek checks the plan of a seek to the time since, or of a redo from that time.
func (r *run) checkSeek(consumer string, since time.Time, got seekPlan) error {
	events, err := r.readEvents()

	// After an interruption, an event can be written long after its recorded time.
	f := r.journal.read()
	isComparable := err == nil && !f.wasInterrupted() && !anyEndsAfter(f.undone, got.asked)
	if consumer == bank.Inbound || !isComparable {
		return nil
	}

	return checkRepeats(consumer, since, got, events)
}

// checkRepeats requires that a seek repeats at most the events that are not older than its target.
func checkRepeats(consumer string, since time.Time, got seekPlan, events []message) error {
	// On a busy machine, that much time can pass between a decision and the write of its events.
	const longestWrite = 2 * time.Second
	newer := 0
	for _, e := range events {
		isHandled := slices.Contains(handledEvents[consumer], proto.MessageName(e.body).Name())
		if isHandled && e.recorded().After(since.Add(-longestWrite)) {
			newer++
		}
	}

	if got.Repeats > newer {
		return lawSeeks.violated("a seek of %s repeats %d events, but only %d are as new as its target",
			consumer, got.Repeats, newer)
	}

	return nil
}

// checkDirection requires that a seek takes a subscriber or a reactor back only if its position may be lost.
func checkDirection(f facts, consumer string, got seekPlan) error {
	mayGoBack := consumer == bank.Inbound || consumer == bank.Outbound || f.performedAny("failover", "lose-database")
	if got.Repeats > 0 && !mayGoBack {
		return lawSeeks.violated("a seek has taken %s back by %d events", consumer, got.Repeats)
	}

	return nil
}
