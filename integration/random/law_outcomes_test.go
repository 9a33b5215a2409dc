//go:build integration || full

package random_test

import (
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// checkResponses requires that no caller was told that a command had failed, after that command had been accepted.
func checkResponses(f facts, log eventLog) error {
	var errs []error
	for _, c := range f.calls {
		// Another release may lack the command, or one of its fields.
		isOfOtherRelease := []string{"not_found", "unknown_command", "malformed_request", "unavailable"}
		if c.refusal == "" || slices.Contains(isOfOtherRelease, c.refusal) {
			continue
		}

		// No user gains a permission later, so an attempt that is in the log came before the denial.
		wasAccepted := c.refusal == "permission_denied" && log.has(c.stream, c.event.GetRef())
		if wasAccepted || f.stands(c.accepted) {
			errs = append(errs, lawOutcomes.violated("%s %s is recorded, but its repetition got %s",
				proto.MessageName(c.event).Name(), c.event.GetRef(), c.refusal))
		}
	}

	return errors.Join(errs...)
}

// checkOutcomes compares the commands of each log with their outcomes and their events.
func (r *run) checkOutcomes(f facts) error {
	var errs []error
	for _, name := range logs {
		records, err := validate.ReadLogOf(r.ctx, r.target(), name)
		if err != nil {
			return err
		}

		commands, commandsErr := parseMessages(records.Commands)
		outcomes, outcomesErr := parseOutcomes(records.Outcomes)
		events, eventsErr := parseMessages(records.Events)
		if err := errors.Join(commandsErr, outcomesErr, eventsErr); err != nil {
			return err
		}

		errs = append(errs, r.checkDecisions(commands, outcomes, events), checkBulkOutcomes(f, outcomes))
	}

	return errors.Join(errs...)
}

// checkBulkOutcomes requires that no aborted command has an outcome, and that no other one is refused for its batch.
func checkBulkOutcomes(f facts, outcomes []outcome) error {
	for _, o := range outcomes {
		switch {
		case !strings.Contains(o.commandID, bulkInfix):
		case slices.Contains(f.abortedCommands, o.commandID):
			return lawOutcomes.violated("the command %s was aborted, but has the outcome {%v}", o.commandID, o)
		case o.Code == "malformed_command":
			return lawOutcomes.violated("the command %s is well-formed, but has the outcome {%v}", o.commandID, o)
		}
	}

	return nil
}

// checkDecisions goes through the commands of one log, and checks each outcome against the state at its time.
func (v variant) checkDecisions(commands []message, outcomes []outcome, events []message) error {
	outcomeOf := map[commandPosition]outcome{}
	for _, o := range outcomes {
		if _, isRepeated := outcomeOf[o.command]; isRepeated {
			return lawOutcomes.violated("the command at %v has two outcomes", o.command)
		}

		outcomeOf[o.command] = o
	}

	positions := map[commandPosition]bool{}
	for _, command := range commands {
		positions[command.position()] = true
	}

	state := bankState{variant: v, balances: map[stream]int32{}, cards: map[stream]card{}}
	eventsOf := map[commandPosition][]message{}
	for _, e := range events {
		if at := commandOf(e.record); positions[at] {
			eventsOf[at] = append(eventsOf[at], e)
		} else if isRestored(at, commands) {
			state.apply(e)
		}
	}

	for _, command := range commands {
		o, isDecided := outcomeOf[command.position()]
		if !isDecided {
			return lawOutcomes.unmet("the command %v has no outcome", &command.record)
		}

		appended := eventsOf[command.position()]
		if err := errors.Join(checkEventCount(command, o, len(appended)), state.check(command, o)); err != nil {
			return err
		}

		for _, e := range appended {
			state.apply(e)
		}
	}

	return nil
}

// isRestored reports whether a position without a command is before the commands of its partition. The alternative
// is a command that was published after its topic was read.
func isRestored(at commandPosition, commands []message) bool {
	return slices.ContainsFunc(commands, func(command message) bool {
		return command.record.Partition == at.partition && command.record.Offset > at.offset
	})
}

// hasEffect reports whether the command was carried out, and was not a repetition.
func (o outcome) hasEffect() bool { return o.Kind == cqrsflowv1.Outcome_KIND_ACCEPTED && !o.Replayed }

func checkEventCount(command message, o outcome, count int) error {
	switch {
	case !o.hasEffect() && count > 0:
		return lawOutcomes.violated("the command %v has %d events, but the outcome {%v}", &command.record, count, o)
	case o.hasEffect() && count != len(o.Events):
		// An outcome can be visible before its events.
		return lawOutcomes.unmet("the command %v has %d events, but the outcome {%v}", &command.record, count, o)
	default:
		return nil
	}
}

// bankState states the rules of accounts and cards a second time.
type bankState struct {
	variant
	balances map[stream]int32
	cards    map[stream]card
}

type card struct{ holder, number string }

func (b bankState) apply(e message) {
	current := b.cards[e.stream]
	switch event := e.body.(type) {
	case *bankv1.Credited:
		b.balances[e.stream] += event.Amount
	case *bankv1.Debited:
		b.balances[e.stream] -= event.Amount
	case *bankv1.Issued:
		b.cards[e.stream] = card{holder: event.Holder, number: event.Number}
	case *bankv1.Given:
		b.cards[e.stream] = card{holder: event.Holder, number: current.number}
	case *bankv1.Cancelled:
		b.cards[e.stream] = card{holder: current.holder}
	}
}

// check requires that a forged command has no effect, and that any other is refused exactly if a rule says so.
func (b bankState) check(command message, o outcome) error {
	if command.record.Headers[forgedHeader] != "" {
		if o.hasEffect() {
			return lawOutcomes.violated("the forged command %v was accepted", &command.record)
		}

		return nil
	}

	// Other failures come from a defect or from a release, and callers report those that are unexpected.
	isByRule := slices.Contains([]string{"insufficient_funds", "not_unique", "outside_partition_key"}, o.Code)
	isDenied := o.Kind == cqrsflowv1.Outcome_KIND_DENIED
	isChecked := o.hasEffect() || isByRule || isDenied
	if want := b.refusal(command, o.principal); isChecked && o.Code != want {
		return lawOutcomes.violated("the command %v {%v} of %q has the outcome {%v}, want the code %q",
			&command.record, command.body, o.principal, o, want)
	}

	return nil
}

// refusal returns the code with which a command must be refused, or "" if it must be accepted.
func (b bankState) refusal(command message, principal string) string {
	user := strings.TrimPrefix(principal, "user:")
	current, exists := b.cards[command.stream]
	isPermitted := true
	isTaken := false
	crossesKeys := false
	balance := b.balances[command.stream]
	switch body := command.body.(type) {
	case *bankv1.Issue:
		isPermitted = !exists && body.Holder == user
		isTaken = b.isTaken(command.stream, body.Number)
	case *bankv1.Pay, *bankv1.Give, *bankv1.Cancel:
		isPermitted = current.holder == user
	case *bankv1.Transfer:
		balance -= body.Amount
		crossesKeys = b.recordKey(command.stream) != b.recordKey(account(command.stream.tenant, body.To))
	case *bankv1.Credit:
		balance += body.Amount
	case *bankv1.Adjust:
		balance += body.Amount
	}

	switch {
	case !isPermitted:
		return "permission_denied"
	case isTaken:
		return "not_unique"
	case balance < 0:
		return "insufficient_funds"
	case crossesKeys:
		return "outside_partition_key"
	default:
		return ""
	}
}

func (b bankState) isTaken(newCard stream, number string) bool {
	for s, c := range b.cards {
		if b.recordKey(s) == b.recordKey(newCard) && c.number == number {
			return true
		}
	}

	return false
}
