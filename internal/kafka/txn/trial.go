package txn

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// trialTimeout is when the coordinator aborts a trial whose process has died.
	trialTimeout = 10 * time.Second
	// trialGroups is enough to find a group for each broker that coordinates groups.
	trialGroups = 100
)

// Try aborts a transaction, and waits until the brokers have written its markers, or until ctx ends. It returns nil if
// the Kafka user may not use transactional IDs and groups that begin with name.
//
// The trial disturbs nothing. Its ID is new, so it fences no producer. It has neither records nor offsets, so no reader
// waits for it, even if it is never finished. It needs no topic, because it registers only partitions of the offsets
// topic: one on each broker, which the coordinator must then reach through the inter-broker listener.
func Try(ctx context.Context, client *kgo.Client, name string) error {
	trial := &producer{id: name + "-" + rand.Text(), client: client}
	err := trial.abortEmpty(ctx)
	if err == nil {
		err = trial.awaitMarkers(ctx)
	}

	switch {
	case err == nil, errors.Is(err, kerr.TransactionalIDAuthorizationFailed),
		errors.Is(err, kerr.GroupAuthorizationFailed):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("the brokers have not finished a trial transaction in time: %w; %s", err, brokerHint)
	}

	return fmt.Errorf("a trial transaction has failed: %w", err)
}

// abortEmpty begins a transaction with one group of each broker, and aborts it.
func (p *producer) abortEmpty(ctx context.Context) error {
	names := make([]string, trialGroups)
	for i := range names {
		names[i] = p.id + "-" + strconv.Itoa(i)
	}

	groupOfBroker := map[int32]string{}
	err := retryUnlessRejected(ctx, func() error {
		coordinators := kadm.NewClient(p.client).FindGroupCoordinators(ctx, names...)
		if err := coordinators.Error(); err != nil {
			return err
		}

		for group, coordinator := range coordinators {
			groupOfBroker[coordinator.NodeID] = group
		}

		return nil
	})
	if err != nil {
		return fmt.Errorf("find the coordinators of groups: %w", err)
	}

	if err := retryUnlessRejected(ctx, func() error { return p.initialize(ctx, trialTimeout) }); err != nil {
		return fmt.Errorf("initialize its ID: %w", err)
	}

	for _, group := range groupOfBroker {
		p.cfg = &Config{Group: group}
		if err := retryUnlessRejected(ctx, func() error { return p.registerOffsets(ctx) }); err != nil {
			return fmt.Errorf("register a group: %w", err)
		}
	}

	const commit = false
	return retryUnlessRejected(ctx, func() error { return p.end(ctx, commit) })
}

// awaitMarkers waits until the coordinator has completed the transaction.
func (p *producer) awaitMarkers(ctx context.Context) error {
	return retryUnlessRejected(ctx, func() error {
		current, err := describeTransaction(ctx, kadm.NewClient(p.client), p.id)
		if err == nil && strings.HasPrefix(current.State, "Prepare") {
			return fmt.Errorf("it is in the state %s", current.State)
		}

		return err
	})
}
