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

// law is the name of a property that every run must have. docs/concepts/guarantees.md refers to these names.
type law string

const (
	// Every acknowledged command has each of its effects once, and nothing has an effect without a cause.
	lawEffects law = "effects"
	// Rows and the results of queries equal the model's.
	lawRows law = "rows"
	// No caller sees another tenant's data.
	lawIsolation law = "isolation"
	// A name is only where its receipt says.
	lawErasure law = "erasure"
	// After the faults have ended, everything catches up, or names what an operator must do.
	lawRecovery law = "recovery"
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
	accountEvents, accountsErr := validate.ReadTopic(r.ctx, target, target.Topic("bank.events"))
	payoutEvents, payoutsErr := validate.ReadTopic(r.ctx, target, target.Topic("payout.events"))
	published, outboundErr := validate.ReadTopic(r.ctx, target, r.outboundTopic)
	deliveries, deliveriesErr := os.ReadFile(bank.DeliveriesFile(r.defectsDir))
	if err := errors.Join(accountsErr, payoutsErr, outboundErr, deliveriesErr); err != nil {
		return err
	}

	log, err := parseLog(slices.Concat(accountEvents, payoutEvents))
	if err != nil {
		return err
	}

	f := r.journal.read()
	return errors.Join(
		checkEffects(f, log, period{r.began, ended}, time.Now()),
		checkOutbound(log, published, f.performedAny("restore", "seek")),
		checkWebhooks(log, string(deliveries)),
		r.checkRows(f, log),
		r.checkNames(f))
}
