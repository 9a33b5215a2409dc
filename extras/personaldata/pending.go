package personaldata

import (
	"context"
	"fmt"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// logPartition is a partition of the events topic of a log.
type logPartition struct {
	log    string
	number int32
}

// logStream is a stream as dead letters identify it.
type logStream struct {
	log string
	key event.StreamKey
}

// addressOf returns the address of a stream. The result is false if the program lacks the stream's aggregate type.
func (s service) addressOf(tenant string, stream erasure.Stream) (event.Address, bool) {
	typ, known := s.Program.Lookup(stream.Aggregate)
	if !known {
		return event.Address{}, false
	}

	return typ.At(tenant, stream.ID), true
}

// awaitReadModels waits until all read models, search indexes and consumers of erasures have passed the Forgotten
// events, and sets a.behind.
func (a *attempt) awaitReadModels(ctx, waitCtx context.Context) error {
	lastOffsets := a.erasedEvents().ends
	if len(lastOffsets) == 0 && len(a.recovered) == 0 {
		return nil
	}

	_, err := pollUntil(waitCtx, func() (bool, error) {
		a.behind = nil
		for _, projection := range a.Consumers.Versioned() {
			if !a.isReadModel(projection.Name()) || projection.Name() == erasure.Name {
				continue
			}

			if reason := a.whyBehind(ctx, projection, lastOffsets); reason != "" {
				a.behind = append(a.behind, Pending{
					Kind:        pendingReadModel,
					Consumer:    projection.Runner.Name,
					Description: fmt.Sprintf("The read model %s %s.", projection.Runner.Name, reason),
				})
			}
		}

		consumers, err := a.erasingConsumersBehind(ctx)
		a.behind = append(a.behind, consumers...)
		return len(a.behind) == 0, err
	})
	if err != nil {
		return err
	}

	return ctx.Err()
}

// erasingConsumers returns the consumers that pass the erasures of the target's streams on to other systems: the
// subscribers that store personal data, and the outbound topics with a handler for Forgotten.
func (a *attempt) erasingConsumers() []effectConsumer {
	return a.effectConsumers(func(consumer consumerinfo.Description) bool {
		wantsForgotten := func(s erasure.Stream) bool { return a.wantsForgotten(consumer, s) }
		return consumer.PassesErasures && slices.ContainsFunc(a.streams, wantsForgotten)
	})
}

// wantsForgotten reports whether a consumer handles the Forgotten events in the log of a stream.
func (a *attempt) wantsForgotten(consumer consumerinfo.Description, stream erasure.Stream) bool {
	address, known := a.addressOf(a.target.Tenant, stream)
	return known && consumer.Wants(address.Log(), personal.ForgottenType)
}

// erasingConsumersBehind returns a step for each of the erasingConsumers that has not handled a Forgotten event yet.
func (a *attempt) erasingConsumersBehind(ctx context.Context) (behind []Pending, err error) {
	// A subscriber that erases cannot wait for itself. It gets the Forgotten event after its current call.
	handling, _ := personal.HandlingOf(ctx)
	for _, consumer := range a.erasingConsumers() {
		if consumer.Name == handling.Subscriber {
			continue
		}

		work, err := consumer.Pending(ctx, a.forConsumers())
		if err != nil {
			return nil, fmt.Errorf("read the progress of %s: %w", consumer.Name, err)
		}

		isUnhandled := func(s erasure.Stream) bool { return a.isUnhandled(consumer.Description, work, s) }
		if slices.ContainsFunc(a.streams, isUnhandled) {
			behind = append(behind, unhandledErasure(consumer.Description))
		}
	}

	return behind, nil
}

// unhandledErasure returns the step that is pending while a consumer has not handled a Forgotten event.
func unhandledErasure(consumer consumerinfo.Description) Pending {
	return Pending{
		Kind:     strings.ReplaceAll(consumer.Kind.Noun(), " ", "_"),
		Consumer: consumer.Name,
		Description: fmt.Sprintf("The %s has not passed the erasure on yet; `cqrsflow consumer list %s` shows "+
			"its state.", consumer, consumer.Name),
	}
}

// isUnhandled reports whether the Forgotten event of a stream is among the unfinished work of a consumer.
func (a *attempt) isUnhandled(
	consumer consumerinfo.Description, work consumerinfo.Pending, stream erasure.Stream,
) bool {
	if stream.Version == 0 || !a.wantsForgotten(consumer, stream) {
		return false
	}

	address, _ := a.addressOf(a.target.Tenant, stream) // wantsForgotten has found the aggregate type
	forgotten := event.Position{Aggregate: address.Log(), Partition: stream.Partition, Offset: stream.Offset}
	next, _ := work.Next(forgotten)
	isForgotten := func(unfinished consumerinfo.PendingEvent) bool { return unfinished.Event == forgotten }
	isUnread := next <= stream.Offset
	return isUnread || slices.ContainsFunc(work.Events, isForgotten)
}

// whyBehind explains why a read model may still contain erased data. It returns "" if the active version, and a version
// that is being built, have passed the given offsets.
func (a *attempt) whyBehind(
	ctx context.Context, projection *consumerserver.Versioned, lastOffsets map[logPartition]int64,
) string {
	const unknown = "cannot be checked, because its store is unavailable"
	versions, err := projection.Store.Versions(ctx)
	if err != nil {
		return unknown
	}

	for _, version := range versions {
		isUpdated := version.State == operator.VersionActive || version.State == operator.VersionBuilding
		if !isUpdated || lacksPersonalData(projection, version.SchemaVersion) {
			continue
		}

		checkpoints, err := projection.Store.Checkpoints(ctx, version.Number)
		switch {
		case err != nil:
			return unknown
		case slices.ContainsFunc(checkpoints, a.recovered.isOutdated):
			return "has rows from before the log lost data, which no erasure reaches; rebuild it"
		case hasPassed(projection, checkpoints, lastOffsets):
			continue
		case version.State == operator.VersionBuilding && version.SchemaVersion != projection.SchemaVersion:
			return "has a version of another release that has not reached the erasure; deploy that release, or run " +
				"`cqrsflow projection cancel " + projection.Name() + "`"
		case version.State == operator.VersionBuilding:
			return "is being rebuilt, and its new version has not reached the erasure"
		default:
			return "has not reached the erasure; `cqrsflow consumer list` shows its state"
		}
	}

	return ""
}

// lacksPersonalData reports whether a version of a read model has never received personal fields, as is the case for an
// index of events. Nothing is known about the versions of other releases.
func lacksPersonalData(projection *consumerserver.Versioned, schemaVersion int) bool {
	return projection.Runner.WithoutPersonalData && schemaVersion == projection.SchemaVersion
}

// hasPassed reports whether checkpoints are after the given offsets, in all logs that a projection reads.
func hasPassed(
	projection *consumerserver.Versioned, checkpoints []consumerserver.Checkpoint, lastOffsets map[logPartition]int64,
) bool {
	if slices.Equal(projection.Runner.Sources, []readmodel.Source{readmodel.Outcomes}) {
		return true
	}

	next := map[logPartition]int64{}
	for _, checkpoint := range checkpoints {
		if checkpoint.Source == readmodel.Events {
			next[logPartition{log: checkpoint.Aggregate, number: checkpoint.Partition}] = checkpoint.Next
		}
	}

	for partition, offset := range lastOffsets {
		if projection.Runner.Aggregates[partition.log] != nil && next[partition] <= offset {
			return false
		}
	}

	return true
}

// findDeadLetters returns the consumers that have passed a stream's Forgotten event without applying it.
func (a *attempt) findDeadLetters(ctx context.Context) (pending []Pending, err error) {
	streams := map[logStream]erasure.Stream{}
	for _, stream := range a.streams {
		if address, known := a.addressOf(a.target.Tenant, stream); known {
			streams[logStream{log: address.Log(), key: address.Key()}] = stream
		}
	}

	letters, err := a.currentDeadLetters(ctx)
	if err != nil {
		return nil, err
	}

	for _, letter := range letters {
		stream, isErased := streams[logStream{log: letter.Log, key: letter.Stream}]
		isLater := stream.Version > 0 && letter.Source == jobs.SourceEvents && letter.Offset > stream.Offset
		// A rejection has no data, and anybody can cause an unverified dead letter.
		if !isErased || isLater || letter.IsRejection || letter.NeedsReview {
			continue
		}

		item := Pending{
			Kind:     pendingDeadLetter,
			Consumer: letter.Consumer,
			Stream:   nameOf(stream).String(),
			Description: fmt.Sprintf("The consumer %s has dead-lettered the stream %s, and may still have its data. "+
				"Remove the cause, and run `cqrsflow jobs retry`. If an earlier event can never be applied, "+
				"`cqrsflow jobs drop` skips that event.", letter.Consumer, nameOf(stream)),
		}
		if !slices.Contains(pending, item) {
			pending = append(pending, item)
		}
	}

	return pending, nil
}

// isReadModel reports whether the program has a read model or a search index with a name.
func (s service) isReadModel(name string) bool {
	_, err := s.Consumers.ReadModel(name)
	return err == nil
}

var unfinishedStates = []jobs.State{jobs.Waiting, jobs.Blocked, jobs.Dead}

// currentDeadLetters returns the dead letters of the program's consumers of events, except those of retired versions,
// which nobody can retry, and of versions without personal data.
func (s service) currentDeadLetters(ctx context.Context) ([]jobs.Job, error) {
	kinds := map[string]consumerinfo.Kind{}
	for _, consumer := range s.Consumers.Consumers {
		kinds[consumer.Name()] = consumer.Kind()
	}

	var letters []jobs.Job
	err := s.Consumers.EachJob(ctx, jobs.Filter{States: unfinishedStates}, func(job jobs.Job) {
		// Only a subscriber has waiting jobs that have never failed. The others are dead letters that are retried.
		kind, isInProgram := kinds[job.Consumer]
		isOrdinary := kind == consumerinfo.Subscriber && job.State == jobs.Waiting
		if isInProgram && kind != consumerinfo.Inbound && !isOrdinary {
			letters = append(letters, job)
		}
	})
	if err != nil || len(letters) == 0 {
		return nil, err
	}

	progress, err := s.Consumers.Store.Progress(ctx)
	if err != nil {
		return nil, readstore.StoreError(ctx, "list the versions of read models", err)
	}

	type version struct {
		consumer string
		number   int
	}
	current := map[version]bool{}
	for _, p := range progress {
		model, err := s.Consumers.ReadModel(p.Consumer)
		if err == nil && !lacksPersonalData(model, p.SchemaVersion) {
			current[version{consumer: p.Consumer, number: p.Version}] = true
		}
	}

	return slices.DeleteFunc(letters, func(letter jobs.Job) bool {
		return s.isReadModel(letter.Consumer) && !current[version{consumer: letter.Consumer, number: letter.Version}]
	}), nil
}
