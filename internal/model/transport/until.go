package transport

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Until describes what Transport.Await waits for.
type Until struct {
	// Events are the full protobuf names of the awaited event types, such as "ticket.v1.Closed". Required.
	//
	// The wait ends at the first such event that results from the command, in any stream. It also ends if a reactor's
	// resulting command is rejected by its aggregate. A dead-lettered command and a subscriber's rejected command do
	// not end the wait, because they can be sent again.
	Events []string
	// Types are the aggregate types that the caller knows. If the command changes a stream whose type has
	// AwaitAnyCause, all later events of that stream count as results of the command.
	Types []*aggregates.Type
	// Visible reports whether the caller may see an outcome. Await ignores other outcomes. If Visible is nil, all
	// outcomes are visible. The function may block.
	Visible func(context.Context, wire.Outcome) bool
	// History returns the outcomes that have already resulted from a command, possibly without states. If the command
	// repeats an earlier command with the same ID, the awaited event may have happened already. Await then calls
	// History periodically, with the outcome of the repeated command as the argument repeat. If History is nil, Await
	// notices only outcomes that arrive while it waits.
	History func(ctx context.Context, repeat wire.Outcome, events []string) ([]wire.Outcome, error)
}
