//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
)

// law is the name of a property that every run must have. README.md refers to these names.
type law string

const (
	// Each intended command takes effect exactly once, or is listed as rejected, dead or dropped. Nothing has an effect
	// without a cause.
	lawEffects law = "effects"
	// Each command has one outcome, which agrees with its events, with the state, and with what its caller was told.
	// A command of an aborted transaction has none.
	lawOutcomes law = "outcomes"
	// An accepted command is recognized for the whole deduplication window, however many commands follow it.
	lawWindow law = "window"
	// Of the verbs for a job as it was listed, exactly one applies. A dropped job is never attempted afterwards.
	lawRepairs law = "repairs"
	// A job is listed as succeeded only if a call for it has succeeded.
	lawFinished law = "finished"
	// A seek or a redo repeats nothing that is older than its target.
	lawSeeks law = "seeks"
	// Rows and the results of queries equal the model's.
	lawRows law = "rows"
	// A projection applies the events of consecutive commands in their order, also across streams.
	lawOrder law = "order"
	// A live query shows the latest result.
	lawLive law = "live"
	// No caller sees another tenant's data.
	lawIsolation law = "isolation"
	// An erased name does not return, and no name is clear text in an event or a log message.
	lawErasure law = "erasure"
	// A receipt tells the truth, and only genuine work delays it.
	lawReceipts law = "receipts"
	// One failing event holds up only its stream.
	lawStreams law = "streams"
	// An upgrade or a rollback ends without an operator, and readers never go back to older data.
	lawDeployments law = "deployments"
	// A stream keeps its variant, whoever sends its commands.
	lawVariants law = "variants"
	// After the faults have ended, everything catches up, or names what an operator must do.
	lawRecovery law = "recovery"
	// Memory, goroutines, files and connections do not grow with the work that is done.
	lawLeaks law = "leaks"
)

// errFinal marks a violation that waiting cannot correct.
var errFinal = errors.New("is violated")

// violated returns an error that wraps errFinal.
func (l law) violated(format string, args ...any) error {
	return fmt.Errorf("the law %q %w: %s", l, errFinal, fmt.Sprintf(format, args...))
}

// unmet returns an error for a result that may still appear.
func (l law) unmet(format string, args ...any) error {
	return fmt.Errorf("the law %q is not met: %s", l, fmt.Sprintf(format, args...))
}

func checkRecovery(current status, answered <-chan struct{}) error {
	if err := current.checkIdle(); err != nil {
		return lawRecovery.unmet("%v", err)
	}

	select {
	case <-answered:
		return nil
	default:
		return lawRecovery.unmet("the system reports no problem, but a command or an erasure has no final response")
	}
}

// checkResults compares the topics, the tables and the results of queries with the journal. ended is when the last
// fault has ended.
func (r *run) checkResults(ended time.Time) error {
	target := r.target()
	events, eventsErr := r.readEvents()
	rejected, rejectionsErr := r.readOverdrafts()
	published, outboundErr := validate.ReadTopic(r.ctx, target, r.outboundTopic)
	deliveries, deliveriesErr := os.ReadFile(bank.DeliveriesFile(r.defectsDir))
	if err := errors.Join(eventsErr, rejectionsErr, outboundErr, deliveriesErr); err != nil {
		return err
	}

	log, err := newEventLog(events)
	if err != nil {
		return err
	}

	f := r.journal.read()
	return errors.Join(
		checkEffects(f, log, rejected, period{r.began, ended}, time.Now()),
		checkRepetitions(events),
		checkDueTimes(events),
		checkWaivers(f, events),
		checkVariants(events, r.mayVariantHaveFailed(f)),
		checkOutbound(log, published, f.performedAny("restore", "seek"), f.skips[bank.Outbound]),
		checkWebhooks(log, string(deliveries), f.givenUp(bank.Webhooks)),
		r.checkRepairs(f),
		r.checkFinished(),
		checkResponses(f, log),
		r.checkOutcomes(f),
		r.checkRows(f, log),
		r.checkOrder(f),
		r.checkLiveQueries(),
		r.checkNames(f),
		r.checkContacts(f, log))
}

// checkVersions is the part of checkResults that does not need an idle system.
func (r *run) checkVersions() error {
	events, err := r.readEvents()
	if err != nil {
		return nil // checkResults reports the error if it lasts
	}

	_, err = newEventLog(events)
	return err
}

// readOverdrafts returns the refs of the credits that an account has ever rejected. It leaves out those of the
// reactor, which may be missing only after an operator has dropped their jobs.
func (r *run) readOverdrafts() (map[string]bool, error) {
	outcomes, err := r.readAccountOutcomes()
	refs := map[string]bool{}
	for _, outcome := range outcomes {
		if o, found := findOverdraft(outcome.Message); found && outcome.principal != reactorPrincipal {
			refs[o.ref] = true
		}
	}

	return refs, err
}

// readAccountOutcomes returns the outcomes of the commands to the accounts, also those from before a restore.
func (r *run) readAccountOutcomes() ([]outcome, error) {
	var all []validate.Record
	d := r.deployed()
	for _, prefix := range append(slices.Clone(d.formerPrefixes), d.prefix) {
		records, err := validate.ReadTopic(r.ctx, r.target(), prefix+".bank.outcomes")
		if err != nil {
			return nil, err
		}

		all = append(all, records...)
	}

	return parseOutcomes(all)
}
