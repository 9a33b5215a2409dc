package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/inmemory"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// sagaTail is how long after the end of a range the log is searched for the last steps of its sagas.
const sagaTail = time.Minute

// whole is a comparison of the whole application. It is not safe for concurrent use.
//
// Each decision in the log is either folded, which applies its events under both variants, or it is left to the
// runtimes. A saga is never divided between the two, so no step is missing or happens twice.
type whole struct {
	cfg   *Config
	sides [2]*inmemory.Runtime
	// worlds contains the streams of both runtimes.
	worlds *worlds
	tally  *wholeTally
	step   step
	clock  clock

	// hidesBodies is true if one of the logs has personal data.
	hidesBodies bool

	// begun is the recorded time of the first decision that was left to the runtimes, or zero.
	begun time.Time
	// foldedSagas contains the origins of the sagas that have been folded since then.
	foldedSagas spill.Map[string]
	// accepted contains the commands that a variant has accepted with events, although the log has none for them. Their
	// senders may have repeated them.
	accepted spill.Map[repetition]
	// defaults contains the latest default variants of each log.
	defaults map[string]wire.DefaultVariants
	// decisions counts those that have ended, and isDeciding is true while a handler runs. watch reads both.
	decisions  atomic.Int64
	isDeciding atomic.Bool
}

type repetition struct {
	side          int
	stream        event.Address
	principal, id string
}

// runWhole is Run with Config.Whole.
func runWhole(ctx context.Context, cfg *Config, client *kgo.Client) (*Report, error) {
	names := []string{cfg.Log.Name}
	for _, metric := range cfg.Metrics {
		if metric.Aggregate != "" {
			names = append(names, aggregates.LogOf(cfg.App.Logs, metric.Aggregate).Name)
		}
	}

	names = cfg.App.reach(names, true)
	app := cfg.App.Config
	app.Deadlines = slices.DeleteFunc(slices.Clone(app.Deadlines), func(d aggregates.Deadline) bool {
		return !slices.Contains(names, d.Type.Log())
	})
	for _, deadline := range app.Deadlines {
		if command, _ := deadline.Type.CommandOf(deadline.CommandType()); command.Prepared != "" {
			return nil, fmt.Errorf("%w: compare: the deadline %s cannot be replayed, because cqrsflow.Prepare "+
				"completes its command with data of the running system", event.ErrConfig, deadline.Name())
		}
	}

	var topics []*logs
	read := &progress{report: cfg.Progress}
	for _, name := range names {
		log, err := openLogs(ctx, client, cfg.Prefix, aggregates.ByName(app.Logs)[name])
		if err != nil {
			return nil, err
		}

		topics = append(topics, log)
		read.total += countOffsets(log.commands, log.outcomes, log.events)
	}

	dir, err := os.MkdirTemp("", "cqrsflow-compare-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }() // The system also cleans that folder.

	w := newWhole(cfg, app, dir)
	w.hidesBodies = slices.ContainsFunc(topics, func(log *logs) bool { return log.typ.Personal })
	return w.watch(ctx, func() (_ *Report, err error) {
		defer func() { err = errors.Join(err, w.close()) }()
		decisions, err := openTimeline(ctx, cfg, topics, read.add)
		defer decisions.close()
		if err == nil {
			// Metrics and event handlers can panic.
			err = usercode.Catch(func() error { return w.replay(ctx, decisions) })
		}
		if err != nil {
			return nil, err
		}

		return w.report(names)
	})
}

func newWhole(cfg *Config, app inmemory.Config, dir string) *whole {
	w := &whole{
		cfg:      cfg,
		worlds:   newWorlds(app.Logs, cfg.StateBytes, dir),
		tally:    newWholeTally(cfg),
		defaults: map[string]wire.DefaultVariants{},
	}
	for side := range w.sides {
		app.Storage = worldStorage{w, side}
		app.VariantOf = func(t *aggregates.Type, command *wire.Command) string {
			w.isDeciding.Store(true)
			w.step.mayDiffer = w.step.mayDiffer || t.Name == cfg.Type.Name
			return w.variantOf(side, t, command)
		}
		app.OnDecision = func(command *wire.Command, body proto.Message, outcome inmemory.Result) {
			w.isDeciding.Store(false)
			w.decisions.Add(1)
			w.step.add(side, command, body, outcome)
		}
		w.sides[side] = inmemory.New(app)
	}

	return w
}

func (w *whole) close() error {
	w.foldedSagas.Close()
	w.accepted.Close()
	return w.worlds.db.close()
}

// watch returns the result of work, which runs in a goroutine that is abandoned if a decision exceeds the budget.
func (w *whole) watch(ctx context.Context, work func() (*Report, error)) (*Report, error) {
	type ending struct {
		report *Report
		err    error
	}
	ended := make(chan ending, 1)
	go func() {
		report, err := work()
		ended <- ending{report, err}
	}()

	var last int64
	var wasDeciding bool
	for {
		select {
		case end := <-ended:
			return end.report, cmp.Or(ctx.Err(), end.err)
		case <-time.After(w.cfg.Budget):
			isDeciding := w.isDeciding.Load()
			current := w.decisions.Load()
			isStalled := current == last && isDeciding == wasDeciding
			if isStalled && ctx.Err() != nil { // A transaction or a reactor may never return either.
				return nil, ctx.Err()
			}
			if isStalled && isDeciding {
				return nil, fmt.Errorf("a handler has not finished a decision within %v (--budget)", w.cfg.Budget)
			}

			last = current
			wasDeciding = isDeciding
		}
	}
}

// variantOf returns the variant that decides a command under the control or the candidate.
func (w *whole) variantOf(side int, t *aggregates.Type, command *wire.Command) string {
	switch {
	case t.Name != w.cfg.Type.Name:
		served := w.defaults[t.Log()].Of(t.Name)
		if _, exists := t.Variant(served); !exists {
			return ""
		}

		return served
	case side == candidate && !command.Time.Before(w.cfg.EffectiveFrom):
		return w.cfg.Candidate
	default:
		return w.cfg.Control
	}
}

func (w *whole) replay(ctx context.Context, decisions *timeline) error {
	w.clock = clock{whole: w, now: time.Now(), isCanceled: ctx.Err}
	for {
		past, err := decisions.next()
		if err != nil {
			return err
		}
		if past == nil || (!w.cfg.To.IsZero() && past.at.decided.After(w.cfg.To.Add(sagaTail))) {
			return w.clock.end()
		}

		if past.defaults != "" {
			w.defaults[past.log.Name] = past.defaults
		}

		if err := cmp.Or(w.add(past), w.worlds.trim(), w.foldedSagas.Err(), w.accepted.Err()); err != nil {
			return err
		}
	}
}

// add folds a decision, replays it, or ignores it.
func (w *whole) add(past *pastDecision) error {
	inRange := w.cfg.inRange(past.at)
	switch {
	case past.command == nil && inRange:
		return fmt.Errorf("%w: compare: a command to %s that was decided at %s no longer exists, so the application "+
			"cannot be replayed from there; choose a later --from, or raise command_retention for the future",
			event.ErrConfig, past.events[0].Address(), past.at.decided.Format(time.RFC3339))
	case past.isInternal && past.command.Deadline == "":
		w.addReaction(past)
		return nil
	case inRange && w.begun.IsZero():
		w.begun = past.at.decided
	}

	if err := w.clock.advanceTo(past); err != nil {
		return err
	}

	switch {
	case w.isAfterRange(past):
		if w.begun.IsZero() && !past.hasOwnTime { // History that is imported later may depend on it.
			w.fold(past)
		}
	case past.isInternal && !w.begun.IsZero():
		w.foldIntoLog(past)
	case !inRange:
		w.fold(past)
	default:
		return w.addCommand(past)
	}

	return nil
}

// isAfterRange reports whether a decision is too late for the comparison.
func (w *whole) isAfterRange(past *pastDecision) bool {
	if !isWithin(past.at.effective, time.Time{}, w.cfg.EffectiveTo) {
		return true
	}

	isTail := past.isInternal && isWithin(past.at.effective, w.cfg.To.Add(-sagaTail), w.cfg.To)
	return !isWithin(past.at.decided, time.Time{}, w.cfg.To) && !isTail
}

// addReaction folds the command of a reactor if its cause has been folded.
func (w *whole) addReaction(past *pastDecision) {
	switch command := past.command; {
	case w.foldedSagas.Has(command.Origin):
		w.fold(past)
	case w.isAfterRange(past):
	case w.begun.IsZero() || command.After.Before(w.begun):
		w.fold(past)
	default:
		w.foldIntoLog(past)
	}
}

// addCommand replays a command from outside that is in the range.
func (w *whole) addCommand(past *pastDecision) error {
	reason := past.skipReason
	if reason == "" && w.worlds.get(past.command.Address()).isErased {
		reason = reasonErased
	}

	if reason != "" {
		w.tally.skipped[reason]++
		w.fold(past)
		return nil
	}

	w.foldIntoLog(past)
	w.tally.commands++
	w.tally.decided.include(past.at.decided)
	w.tally.effective.include(past.at.effective)
	w.step.begin(past)
	for side, runtime := range w.sides {
		key := repetition{side, past.command.Address(), past.command.Principal, past.command.ID}
		if w.tally.repeatable > 0 && w.accepted.Has(key) {
			continue
		}

		if side == candidate && w.mayShareStep() {
			w.shareStep()
		} else {
			runtime.Replay(*past.command, past.body)
		}

		if len(past.events) == 0 && len(w.step.decisions[side][0].events) > 0 {
			w.accepted.Set(key, spill.Value{})
			w.tally.repeatable++
		}
	}

	return w.endStep()
}

// fold applies the recorded events of a decision in all three worlds.
func (w *whole) fold(past *pastDecision) {
	w.foldIntoLog(past)
	mayBeTracked := !w.begun.IsZero() || w.isAfterRange(past)
	for i := range past.events {
		e := &past.events[i].Envelope
		for _, runtime := range w.sides {
			runtime.Apply(e, past.bodies[i])
		}

		wantsIt := func(reactor inmemory.Reactor) bool { return reactor.Wants(e) }
		if mayBeTracked && slices.ContainsFunc(w.cfg.App.Reactors, wantsIt) {
			w.foldedSagas.Set(e.ChainOrigin(), spill.Value{})
		}
	}

	w.tally.addFolded(past)
}

// foldIntoLog applies the recorded events of a decision to the states with which the control is compared.
func (w *whole) foldIntoLog(past *pastDecision) {
	if served := past.defaults.Of(w.cfg.Type.Name); served != "" && w.cfg.inRange(past.at) {
		w.tally.served[served] = true
	}

	for i := range past.events {
		e := &past.events[i]
		stream := w.worlds.get(e.Address())
		stream.isErased = stream.isErased || e.erased || e.Type == personal.ForgottenType
		snapshot := &stream.snapshots[live]
		snapshot.State = stream.typ.Evolve(snapshot.State, past.bodies[i])
		snapshot.Version++
		w.worlds.grow(len(e.Data))
	}
}
