package personaldata

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// An erased key is retained for the consumers with effects (personal.ForEffects), and for the search for its values
// (search.go). It is destroyed when an erasure sees that neither needs it. Otherwise it expires when its event is
// personal.KeyRetention old, and the search has ended or has had a day.

const (
	// destroyInterval is the time between two searches for expired keys.
	destroyInterval = 15 * time.Second
)

// startDestroyingKeys makes the role "project" destroy the retained keys that have expired.
func startDestroyingKeys(services *program.Services, store *keystore.Store) {
	// A destruction cannot be undone, so the clock of PostgreSQL must agree (see package clock).
	destroyExpired := func(ctx context.Context) error {
		now, err := services.Consumers.ReachedTime(ctx)
		if err != nil {
			return err
		}

		return store.DestroyExpired(ctx, now)
	}
	services.Group.Go(lifecycle.Intake, "expired keys of personal data", func(ctx context.Context) error {
		for {
			if err := destroyExpired(ctx); err != nil && ctx.Err() == nil {
				services.Log.Warn("cannot destroy the expired keys of erased personal data; retrying", "error", err)
			}

			if backoff.Sleep(ctx, destroyInterval) != nil {
				return nil
			}
		}
	})
}

// awaitDeliveries waits until the subscribers and outbound topics have handled the events of the target's retained
// keys. It sets a.delivering and a.unneededKeys.
func (a *attempt) awaitDeliveries(ctx, waitCtx context.Context) (err error) {
	a.delivering = nil
	a.unneededKeys = nil

	keys := retainedKeysOf(a.streams)
	if len(keys) == 0 || !a.indexed {
		return nil
	}

	if !slices.ContainsFunc(a.streams, func(s erasure.Stream) bool { return s.ServesEffects }) {
		a.unneededKeys = keys
		return nil
	}

	erased := a.erasedEvents()
	consumers := a.effectConsumers(func(c consumerinfo.Description) bool {
		return !copiesData(c) && erased.areReadBy(c)
	})
	events := func() (erasedEvents, error) { return erased, nil }

	// A subscriber that erases cannot wait for itself. If it still needs the keys, they stay until they expire.
	handling, _ := personal.HandlingOf(ctx)
	isCaller := func(c effectConsumer) bool { return c.Name == handling.Subscriber }
	a.delivering, err = a.awaitConsumers(ctx, waitCtx, slices.DeleteFunc(slices.Clone(consumers), isCaller), events)
	if err != nil || len(a.delivering) > 0 {
		return err
	}

	if i := slices.IndexFunc(consumers, isCaller); i >= 0 {
		if busy, err := a.findBusy(ctx, consumers[i:i+1], events); err != nil || len(busy) > 0 {
			return err
		}
	}

	a.unneededKeys = keys
	return nil
}

func retainedKeysOf(streams []erasure.Stream) (keys []encryption.KeyID) {
	for _, stream := range streams {
		keys = append(keys, stream.RetainedKeys...)
	}

	return keys
}

// destroyUnneededKeys destroys a.unneededKeys. The reactors must have finished before.
func (a *attempt) destroyUnneededKeys(ctx context.Context) error {
	if len(a.unneededKeys) == 0 {
		return nil
	}

	if err := a.store().DestroyRetained(ctx, a.unneededKeys); err != nil {
		return err
	}

	return a.listStreams(ctx)
}

// retainedRemainders returns the remainder for the retained keys of some streams, if there are any.
func retainedRemainders(streams []erasure.Stream) []Remainder {
	var latest time.Time
	for _, stream := range streams {
		if stream.RetainedUntil != nil && stream.RetainedUntil.After(latest) {
			latest = *stream.RetainedUntil
		}
	}

	if latest.IsZero() {
		return nil
	}

	return []Remainder{{
		Place: "retained-keys",
		Until: latest.Add(backgroundDelay).UTC(),
		Description: "Erased keys are kept for consumers that have not handled their events yet, and for the search " +
			"for copies. No query uses them. A repeated erasure destroys them when they are no longer needed.",
	}}
}

// pendingDeliveries returns a step for each subscriber or outbound topic that still needs erased keys.
func (a *attempt) pendingDeliveries() (pending []Pending) {
	for _, name := range a.delivering {
		pending = append(pending, Pending{
			Kind:     pendingDelivery,
			Consumer: name,
			Description: fmt.Sprintf("%s has not handled some events with the data, and will still get that data. No "+
				"query returns it. `consumer list %[1]s` shows its waiting streams and its dead letters. Let them "+
				"finish, and repeat the erasure.", name),
		})
	}

	return pending
}
