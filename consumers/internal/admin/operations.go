package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// ledger returns a ledger with all operations that were recorded before the call.
func (a *Admin) ledger(ctx context.Context) (*jobs.Ledger, error) {
	if a.Operations == nil {
		return nil, errNoKafka
	}

	return a.Operations.Ledger(ctx, 0)
}

// Actions returns a page of the recorded operations.
func (a *Admin) Actions(ctx context.Context, request jobs.ActionsRequest) (jobs.ActionPage, error) {
	ledger, err := a.ledger(ctx)
	if err != nil {
		return jobs.ActionPage{}, err
	}

	if request.Stream == "" {
		return ledger.Actions(request, nil)
	}

	ofStream := map[string]bool{}
	isInStream := func(target jobs.Target) bool { return target.StreamName() == request.Stream }
	err = a.Operations.ReadAfter(ctx, "", func(op jobs.Operation) error {
		ofStream[op.ID] = slices.ContainsFunc(ledger.Won(op), isInStream)
		return nil
	})
	if err != nil {
		return jobs.ActionPage{}, err
	}

	return ledger.Actions(request, ofStream)
}

// Record records an action with the author of ctx (jobs.WithAuthor). Call it after the checks of a request, and before
// its first change. The error wraps event.ErrInvalid if there is no author.
func (a *Admin) Record(ctx context.Context, action jobs.Action) error {
	_, err := a.append(ctx, jobs.Operation{Action: action})
	return err
}

func (a *Admin) append(ctx context.Context, op jobs.Operation) (jobs.Operation, error) {
	if a.Operations == nil {
		return op, errNoKafka
	}

	op, err := a.Operations.Append(ctx, op)
	if err == nil {
		a.Log.Warn("an operator's action has been recorded", "verb", op.Verb, "consumer", op.Consumer,
			"by", op.Author.String(), "details", op.Details, "jobs", len(op.Targets))
	}

	return op, err
}

// maxOperationBytes keeps a record below the default limit of Kafka's brokers.
const maxOperationBytes = 900 << 10

// decide records an operation with targets. It returns the actions that came first for some of them, by job. The
// operation applies to all other targets.
func (a *Admin) decide(ctx context.Context, op jobs.Operation) (map[jobs.ID]*jobs.Action, error) {
	lost := map[jobs.ID]*jobs.Action{}
	for remaining := op.Targets; len(remaining) > 0; remaining = remaining[len(op.Targets):] {
		op.Targets = remaining
		for len(op.Targets) > 1 && len(operations.RecordOf(a.Prefix, op).Value) > maxOperationBytes {
			op.Targets = op.Targets[:len(op.Targets)/2]
		}

		recorded, err := a.append(ctx, op)
		if err != nil {
			return nil, err
		}

		ledger, err := a.ledger(ctx)
		if err == nil && ledger.Action(recorded.ID) == nil {
			err = fmt.Errorf("%w: Kafka does not return the record", event.ErrUnavailable)
		}
		if err != nil {
			return nil, errUnfinished(op.Verb, err)
		}

		for _, target := range recorded.Targets {
			if winner := ledger.Winner(recorded, target); winner.ID != recorded.ID {
				lost[target.ID] = winner
			}
		}
	}

	return lost, nil
}

func errUnfinished(verb jobs.Verb, cause error) error {
	return fmt.Errorf("`%s` has been recorded, and may take effect; repeat it with the same plan or IDs: %w", verb,
		cause)
}

// cameFirst is the reason why a verb has lost against another one.
func cameFirst(winner *jobs.Action) string {
	if winner.Verb == jobs.Resume {
		return winner.String() + " came first; run `consumer pause` again"
	}

	return winner.String() + " came first"
}
