package personaldata

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Erase erases the personal data of a subject in all streams of the tenant in ctx (GDPR, Article 17). That cannot be
// undone. Without a tenant, it erases in the streams that belong to no tenant. Data that is recorded later is not
// affected.
//
// If aggregates are given, Erase changes only the streams of these aggregate types. They are required if the subject is
// a number that is the ID of a stream in several types, because guest 17 and employee 17 may be different people.
//
// Erase first waits until the reactors have handled the events of the subject's streams. It then appends a
// decider.Forgotten event to each stream, and waits until the keys are destroyed and the read models have applied the
// events. It waits until shortly before the deadline of ctx, or for 30 s if there is none. An erasure that is
// unfinished by then is not an error, so check [Receipt.Status]. After an error, a crash or a pending receipt, call
// Erase again. A call after a complete erasure appends nothing, and returns the receipt again. If a restore or a
// recovery has lost the Forgotten events of an erasure, the next call appends them again.
//
// Before the keys are destroyed, Erase searches the subject's streams for copies of the erased values in unmarked
// fields. If there are any, the erasure ends with [StatusStillReadable] instead of [StatusComplete].
//
// The principal in ctx needs the permission "personal_data.erase". Without a principal, the call fails: see
// [cqrsflow.App.Privileged]. The process needs the role "api", or the role "project" and the keys that sign commands.
//
// Errors wrap [query.ErrDenied], [event.ErrInvalid], [event.ErrNoTenant], [event.ErrConfig], [event.ErrUnavailable] or
// the error of ctx. Erase is safe for concurrent use, also for the same subject.
//
// When a release marks further fields, the projection "personal_data" is rebuilt automatically to find their earlier
// events. Until then, erasures are pending, and exports fail. An erasure also stays pending while a consumer that it
// needs is paused. The server logs each erasure and export at the level info, with the principal, the tenant, the
// subject's ID and the result.
func Erase(ctx context.Context, app *cqrsflow.App, subject string, aggregates ...string) (Receipt, error) {
	s, ctx, err := enter(ctx, app)
	if err != nil {
		return Receipt{}, wire.OneCategory(err)
	}

	target, err := s.subjectTarget(ctx, subject, aggregates)
	if err != nil {
		return Receipt{}, err
	}

	receipt, err := s.erase(ctx, target, waitFor(ctx))
	return receipt, wire.OneCategory(err)
}

// EraseStream is like [Erase], but erases the personal data of all subjects in one stream, and in no other stream.
// aggregate is the name of an aggregate type with personal fields, such as "booking". Unlike Erase, each call appends a
// decider.Forgotten event if the stream exists, so that it also clears personal fields of the state that have no key.
func EraseStream(ctx context.Context, app *cqrsflow.App, aggregate string, id event.StreamID) (Receipt, error) {
	s, ctx, err := enter(ctx, app)
	if err != nil {
		return Receipt{}, wire.OneCategory(err)
	}

	target, err := s.streamTarget(ctx, aggregate, id)
	if err != nil {
		return Receipt{}, err
	}

	receipt, err := s.erase(ctx, target, waitFor(ctx))
	return receipt, wire.OneCategory(err)
}

// erase checks the caller's permission, and erases a target. wait limits the time that it waits for other components.
func (s service) erase(ctx context.Context, target erasure.Target, wait time.Duration) (Receipt, error) {
	if err := s.authorize(ctx, personal.EraseAction, target); err != nil {
		return Receipt{}, err
	}

	log := s.auditLog(ctx, target)
	log.Info("erasing personal data")

	var receipt Receipt
	err := onOneDatabase(ctx, s.store().Identify, func() (err error) {
		receipt, err = s.newAttempt(target).run(ctx, wait)
		return err
	})
	if err != nil {
		log.Warn("an erasure has failed or was interrupted, and must be repeated", "error", err)
		return Receipt{}, err
	}

	log.Info("issued the receipt of an erasure",
		"status", receipt.Status, "streams", len(receipt.Streams), "pending", len(receipt.Pending))
	return receipt, nil
}

// preview checks the caller's permission, and returns the streams of a target without changing them.
func (s service) preview(ctx context.Context, target erasure.Target, wait time.Duration) (Receipt, error) {
	if err := s.authorize(ctx, personal.EraseAction, target); err != nil {
		return Receipt{}, err
	}

	waitCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	var indexed bool
	var streams []erasure.Stream
	err := onOneDatabase(ctx, s.store().Identify, func() (err error) {
		if indexed, err = s.awaitIndex(waitCtx); err != nil {
			return err
		}

		streams, err = s.streamsOf(ctx, target)
		return err
	})
	if err != nil {
		return Receipt{}, err
	}

	receipt := newReceipt(target, streams)
	receipt.Remains = append(receipt.Remains, s.otherScopes(target)...)
	receipt.Status = statusPreview
	if !indexed {
		receipt.Pending = append(receipt.Pending, indexIsBehind)
	} else if len(streams) == 0 {
		remains, err := s.remaindersWithoutData(ctx)
		if err != nil {
			return Receipt{}, err
		}

		receipt.Status = StatusNoData
		receipt.Remains = append(remains, receipt.Remains...)
	}

	return receipt, nil
}

// eraseAccount implements program.Vault.EraseSubject. It does not wait for the read models, which follow by themselves.
// Values that are still readable are no error, because a repetition would not remove them.
func (s service) eraseAccount(ctx context.Context, subject string) error {
	if !s.hasPersonalTypes(false) {
		return nil
	}

	ctx = principal.NewContext(ctx, principal.Principal{Kind: principal.Service, ID: personal.Service})
	waitCtx, cancel := context.WithTimeout(ctx, min(waitFor(ctx), defaultWait))
	defer cancel()
	run := s.newAttempt(erasure.Target{Subject: subject})
	if err := onOneDatabase(ctx, s.store().Identify, func() error { return run.forget(ctx, waitCtx) }); err != nil {
		return err
	}

	pending := slices.Concat(run.unfinished(), run.pendingDeliveries(), run.unfinishedSearch())
	if len(pending) > 0 {
		return fmt.Errorf("%w: the erasure is pending: %s", event.ErrUnavailable, pending[0].Description)
	}

	s.auditLog(ctx, run.target).Info("erased the personal data of an erased account",
		"streams", len(run.streams), "readableIn", readableFields(run.streams))
	return nil
}

// attempt is one call that erases a target. All progress is in the log and in PostgreSQL, so another attempt can
// continue at any point. An attempt is not safe for concurrent use.
//
// Its methods take two contexts. waitCtx ends first, and limits all waiting. ctx limits the statements that find out
// how far the erasure has come.
type attempt struct {
	service
	target erasure.Target
	// streams is the latest list of the target's streams.
	streams []erasure.Stream
	// sent contains the Forget commands of this attempt.
	sent map[streamName]*sentForget
	// indexed is true once the read model "personal_data" has caught up with the log.
	indexed bool
	// recovered contains the partitions that have lost events.
	recovered recoveredLogs
	// behind contains the consumers that had not handled the Forgotten events at the last check.
	behind []Pending
	// copying contains the names of the reactors that may still use the data, or copy it into commands.
	copying []string
	// delivering contains the names of the subscribers and outbound topics for which erased keys are retained.
	delivering []string
	// unneededKeys contains the retained keys whose events all subscribers and outbound topics have handled.
	unneededKeys []encryption.KeyID
	// keptForSearch is true if keys could not be destroyed, because they still awaited the search.
	keptForSearch bool
}

// streamName identifies a stream of the target's tenant.
type streamName struct {
	aggregate string
	id        event.StreamID
}

func nameOf(stream erasure.Stream) streamName {
	return streamName{aggregate: stream.Aggregate, id: stream.ID}
}

func (n streamName) String() string { return n.aggregate + "/" + string(n.id) }

// sentForget is the Forget command for a stream.
type sentForget struct {
	// keys are the keys that the stream had before the command was sent.
	keys    []encryption.KeyID
	outcome wire.Outcome
	// failure explains why the command was refused. It is empty if the command was accepted.
	failure string
	// applied is true once the read model has applied the event, and the keys are erased.
	applied bool
}

func (s service) newAttempt(target erasure.Target) *attempt {
	return &attempt{service: s, target: target, sent: map[streamName]*sentForget{}}
}

// run erases the target, waits for the read models, and returns the receipt.
func (a *attempt) run(ctx context.Context, wait time.Duration) (Receipt, error) {
	waitCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if err := a.forget(ctx, waitCtx); err != nil {
		return Receipt{}, err
	}

	if err := a.awaitReadModels(ctx, waitCtx); err != nil {
		return Receipt{}, err
	}

	return a.receipt(ctx)
}

// forget erases the target in all streams. It first waits for the reactors, because a saga that is under way may still
// need the data in a state. Reactors and subscribers can also copy the data into further streams, so forget repeats its
// work until it finds no more copies.
func (a *attempt) forget(ctx, waitCtx context.Context) (err error) {
	if a.recovered, err = a.readRecoveredLogs(ctx); err != nil {
		return err
	}

	for round := 0; ; round++ {
		if err := a.awaitReactors(ctx, waitCtx); err != nil || len(a.copying) > 0 {
			return err
		}

		if round > 0 {
			found, err := a.findCopies(ctx)
			if err != nil {
				return err
			}
			if !found && len(a.streams) == 0 {
				return a.recordErasureWithoutData(ctx)
			}
			if !found {
				if err := a.searchRetained(ctx, waitCtx); err != nil {
					return err
				}

				return a.destroyUnneededKeys(ctx)
			}
		}

		if err := a.forgetListed(ctx, waitCtx); err != nil {
			return err
		}

		if err := a.awaitDeliveries(ctx, waitCtx); err != nil {
			return err
		}
	}
}

// recordErasureWithoutData keeps a replay from storing the data of a subject whose records have had no effect so far.
func (a *attempt) recordErasureWithoutData(ctx context.Context) error {
	if a.target.Subject == "" || !a.Program.StoresForeignRecords() {
		return nil
	}

	return keystore.RecordErasureWithoutData(ctx, a.store().DB, a.target.Tenant, a.target.Subject, a.Now())
}

// findCopies lists the streams again, and reports whether any has data that is newer than this attempt's commands. In a
// program without consumers that could copy data, such data is not part of the erasure.
func (a *attempt) findCopies(ctx context.Context) (found bool, err error) {
	if len(a.effectConsumers(a.readsPersonalData)) == 0 {
		return false, nil
	}

	if err := a.listStreams(ctx); err != nil {
		return false, err
	}

	for _, stream := range a.streams {
		forget := a.sent[nameOf(stream)]
		if stream.HasData() && (forget == nil || forget.applied) {
			delete(a.sent, nameOf(stream))
			found = true
		}
	}

	return found, nil
}

// forgetListed appends a Forgotten event to each stream that needs one, and waits until its keys are erased.
func (a *attempt) forgetListed(ctx, waitCtx context.Context) error {
	// The first commands do not wait for the read model, so that states are cleared even while projections are stopped.
	if err := a.sendForgets(ctx, waitCtx); err != nil {
		return err
	}

	var err error
	if a.indexed, err = a.awaitIndex(waitCtx); err != nil {
		return err
	}

	// The read model may have found further streams, whose events are unencrypted or lack their keys.
	if a.indexed {
		if err := a.sendForgets(ctx, waitCtx); err != nil {
			return err
		}
	}

	if _, err := pollUntil(waitCtx, func() (bool, error) { return a.eraseListedKeys(ctx) }); err != nil {
		return err
	}

	return a.listStreams(ctx)
}

func (a *attempt) listStreams(ctx context.Context) (err error) {
	a.streams, err = a.streamsOf(ctx, a.target)
	if err != nil || a.target.Subject != "" || len(a.streams) > 0 {
		return err
	}

	// The target is a stream without keys. Only the outcome of Forget tells whether the stream exists.
	stream := erasure.Stream{Aggregate: a.target.Aggregate, ID: a.target.Stream}
	if forget := a.sent[nameOf(stream)]; forget == nil || forget.failure != "" || forget.outcome.Version > 0 {
		a.streams = []erasure.Stream{stream}
	}

	return nil
}

// sendForgets lists the streams, and sends Forget to those that need it and have not received it in this attempt. It
// sends all commands before it waits for their outcomes.
func (a *attempt) sendForgets(ctx, waitCtx context.Context) error {
	if err := a.listStreams(ctx); err != nil {
		return err
	}

	if preparer.IsRunning(ctx) {
		return preparer.ErrSend
	}

	// Without a publisher, the erasure fails instead of reporting each stream as pending.
	if _, err := a.Senders.Publisher(ctx); err != nil {
		return err
	}

	body, err := codec.Marshal(&cqrsflowv1.Forget{Subject: a.target.Subject, AllSubjects: a.target.Subject == ""})
	if err != nil {
		return err
	}

	sender := a.Senders.ForService(personal.Service)
	var outcomes sync.WaitGroup
	defer outcomes.Wait()
	for _, stream := range a.streams {
		if !a.needsForget(stream) || a.sent[nameOf(stream)] != nil {
			continue
		}

		forget := &sentForget{keys: stream.Keys}
		a.sent[nameOf(stream)] = forget
		typ, known := a.Program.Lookup(stream.Aggregate)
		if !known || !typ.Personal {
			forget.failure = "this release lacks its aggregate type, or all marks of that type; erase with a release " +
				"that has them, or migrate the log without the type " +
				"(docs/guides/scaling.md#change-the-number-of-partitions)"
			continue
		}

		done := func(outcome wire.Outcome, err error) {
			defer outcomes.Done()
			forget.finish(outcome, err)
		}
		command := wire.Command{Type: personal.ForgetType}
		command.SendTo(typ.At(a.target.Tenant, stream.ID), typ.Keyed)
		outcomes.Add(1)
		if err := sender.Enqueue(waitCtx, command, typ.Name, codec.ContentTypeProtobuf, body, done); err != nil {
			done(wire.Outcome{}, err)
		}
	}

	return nil
}

// needsForget reports whether a stream needs a Forgotten event.
func (a *attempt) needsForget(stream erasure.Stream) bool {
	if stream.HasData() || a.target.Subject == "" { // see EraseStream
		return true
	}

	// Only the event tells consumers to remove their copies, so erased keys are not enough. The read model also lacks
	// the event while it is behind, and if it does not read the stream's log.
	typ, known := a.Program.Lookup(stream.Aggregate)
	return stream.LacksForgotten && a.indexed && known && typ.Personal
}

// finish records the result of the command. The text of an error is left out, because it can name servers.
func (f *sentForget) finish(outcome wire.Outcome, err error) {
	f.outcome = outcome
	switch {
	case err != nil:
		f.failure = "the command had no outcome in time; check Kafka and the role command"
	case outcome.Kind == event.Denied:
		f.failure = fmt.Sprintf("the command was denied (%s); unless a legal hold applies, the service %s needs a "+
			"signing key, and a policy that permits %s; the log of the role command names the policy",
			outcome.Code, personal.Service, personal.ForgetType)
	case outcome.Kind != event.Accepted:
		f.failure = fmt.Sprintf("the command was refused (%s)", outcome.Code)
	}
}

// eraseListedKeys completes the accepted commands whose events the read model has applied, and reports whether that
// is true of all of them.
//
// The read model has normally erased the keys. It misses the keys of aborted transactions if their stream does not
// exist, or if their process had a wrong clock. A key that was listed before the command was sent cannot belong to a
// later event, so it is safe to erase. That happens only after the read model has the event, because a repeated
// erasure would otherwise have no sign that it must wait.
func (a *attempt) eraseListedKeys(ctx context.Context) (allApplied bool, err error) {
	if err := a.listStreams(ctx); err != nil {
		return false, err
	}

	allApplied = true
	for _, stream := range a.streams {
		forget := a.sent[nameOf(stream)]
		if forget == nil || forget.failure != "" || forget.applied {
			continue
		}

		if stream.Version < forget.outcome.Version {
			allApplied = false
			continue
		}

		if len(stream.Keys) > 0 {
			if err := a.store().Erase(ctx, forget.keys, forget.outcome.RecordedTime); err != nil {
				return false, err
			}
		}

		forget.applied = true
	}

	return allApplied, nil
}

// indexIsBehind is pending until the read model "personal_data" has caught up.
var indexIsBehind = Pending{
	Kind:     pendingReadModel,
	Consumer: erasure.Name,
	Description: "The read model " + erasure.Name + ", which erases keys and finds unencrypted events, is behind " +
		"or is being rebuilt. Other read models may be behind, too. Check the role project. After `cqrsflow " +
		"recover`, rebuild the read model.",
}

// unfinished returns the reasons why the method forget has not finished.
func (a *attempt) unfinished() (pending []Pending) {
	for _, stream := range a.streams {
		if forget := a.sent[nameOf(stream)]; forget != nil && forget.failure != "" {
			pending = append(pending, Pending{
				Kind:        pendingStream,
				Stream:      nameOf(stream).String(),
				Description: fmt.Sprintf("The stream %s is not erased: %s.", nameOf(stream), forget.failure),
			})
		}
	}

	awaitsReadModel := func(stream erasure.Stream) bool {
		forget := a.sent[nameOf(stream)]
		return forget != nil && forget.failure == "" && !forget.applied
	}
	isPostponed := len(a.copying) > 0 && len(a.sent) == 0
	if !isPostponed && (!a.indexed || slices.ContainsFunc(a.streams, awaitsReadModel)) {
		pending = append(pending, indexIsBehind)
	}

	for _, name := range a.copying {
		pending = append(pending, Pending{
			Kind:     pendingReactor,
			Consumer: name,
			Description: fmt.Sprintf("The reactor %s has not finished the events of a stream with the data. It may "+
				"still need the data or copy it, so the erasure waits. Check the roles react and command, and "+
				"`cqrsflow jobs list`.", name),
		})
	}

	return pending
}
