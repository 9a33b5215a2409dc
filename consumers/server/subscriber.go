package server

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/internal/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/internal/rebuild"
	"github.com/cqrsflow/cqrsflow/consumers/internal/runner"
	"github.com/cqrsflow/cqrsflow/consumers/internal/subscribers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Subscriber is a subscriber with the projection that delivers its events.
type Subscriber struct {
	subscriber.Spec
	Projection readmodel.Projection
}

// ResolveSubscriber checks a subscriber, and finds its events among those of the program's aggregate types. Errors
// wrap event.ErrConfig.
func ResolveSubscriber(spec subscriber.Spec, types []*aggregates.Type) (Subscriber, error) {
	resolved := Subscriber{
		Spec:       spec,
		Projection: readmodel.Projection{Model: subscribers.Model(spec)},
	}
	if err := readmodel.CheckModel(resolved.Projection.Model); err != nil {
		return Subscriber{}, err
	}

	var events []string
	for _, handler := range resolved.On {
		if handler.Call == nil {
			return Subscriber{}, configErrorf("the subscriber %s has no function for %s: pass one to subscriber.On",
				resolved.Name, handler.Event)
		}

		events = append(events, handler.Event)
	}

	if err := checkSubscriber(resolved.Spec, events); err != nil {
		return Subscriber{}, configErrorf("the subscriber %s: %w", resolved.Name, err)
	}

	if len(events) == 0 {
		return Subscriber{}, configErrorf("the subscriber %s gets no events: On is empty", resolved.Name)
	}

	var missing string
	resolved.Projection.Wants, missing = recordedEventTypes(types, events)
	if missing != "" {
		return Subscriber{}, configErrorf("the subscriber %s gets events of the type %s", resolved.Name, missing)
	}

	resolved.Projection.Aggregates = slices.Sorted(maps.Keys(resolved.Projection.Wants))
	resolved.Projection.Filter = filterBuiltInEvents(types, events, nil)
	return resolved, nil
}

// Effects describes the subscriber for backups, restores and erasures.
func (s Subscriber) Effects() consumerinfo.Effects {
	return subscribers.Effects{Spec: s.Spec, Reads: s.Projection.Wants}
}

// maxConcurrency limits the calls of a subscriber in one partition, because each search for due events lists them all.
const maxConcurrency = 1000

// checkSubscriber checks the settings of a subscriber that handles the given types of events.
func checkSubscriber(spec subscriber.Spec, events []string) error {
	switch {
	case spec.Timeout < 0:
		return fmt.Errorf("its Timeout is %v; it must be positive, or 0 for the default", spec.Timeout)
	case spec.RetryFor != 0 && spec.RetryFor < time.Second:
		return fmt.Errorf("its RetryFor is %v; it must be at least 1s, such as 48 * time.Hour, or 0", spec.RetryFor)
	case spec.RetryFor == 0 && spec.RetryKey != nil:
		return errors.New("it sets RetryKey, which needs RetryFor")
	case spec.MaxWaiting < 0:
		return fmt.Errorf("its MaxWaiting is %d; it must be positive, or 0 for the default", spec.MaxWaiting)
	case spec.Concurrency < 0 || spec.Concurrency > maxConcurrency:
		return fmt.Errorf("its Concurrency is %d; it must be from 1 to %d, or 0 for the default",
			spec.Concurrency, maxConcurrency)
	case spec.KeyConcurrency < 0 || spec.KeyConcurrency > maxConcurrency:
		return fmt.Errorf("its KeyConcurrency is %d; it must be from 1 to %d, or 0 for the default",
			spec.KeyConcurrency, maxConcurrency)
	case spec.KeyConcurrency > 0 && spec.RetryKey == nil:
		return errors.New("it sets KeyConcurrency, which needs RetryKey")
	case spec.Concurrency > 0 && spec.KeyConcurrency > spec.Concurrency:
		return fmt.Errorf("its KeyConcurrency is %d, which exceeds its Concurrency of %d",
			spec.KeyConcurrency, spec.Concurrency)
	case spec.StoresPersonalData && !slices.Contains(events, personal.ForgottenType):
		return errors.New("it sets StoresPersonalData, but would not notice an erasure: add a handler for " +
			"*decider.Forgotten")
	}

	return consumerinfo.CheckBeginAt(spec.BeginAt)
}

// Definition returns the subscriber as a consumer of the role "project".
func (s Subscriber) Definition() Definition {
	return Definition{Projection: s.Projection, Kind: consumerinfo.Subscriber, Subscriber: &s.Spec}
}

// subscriberStore returns the store that turns the events of a subscriber into calls. It adapts runnerConfig to that.
func (g *Groups) subscriberStore(
	spec subscriber.Spec, versions *postgres.Versions, runnerConfig *runner.Config,
) rebuild.Store {
	runnerConfig.Once = true
	runnerConfig.Purpose = personal.ForEffects
	runnerConfig.FromEnd = spec.BeginAt == consumers.End
	runnerConfig.CheckPause = g.DatabaseAndPauseCheck(spec.Name)
	runnerConfig.UnplacedAt = g.unplacedCheck(spec.Name)
	runnerConfig.BatchRecords = subscribers.BatchRecords

	return subscribers.NewVersions(versions, subscribers.Subscriber{
		Spec:           spec,
		CheckPause:     runnerConfig.CheckPause,
		HandlerContext: g.cfg.HandlerContext,
		Aggregates:     runnerConfig.Aggregates,
		Cipher:         runnerConfig.Cipher,
		Queue:          g.Queue,
		Client:         g.Client,
		IsPaused:       func() bool { return g.IsPaused(spec.Name) },
		Log:            g.Log,
	})
}
