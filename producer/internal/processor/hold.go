package processor

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// HoldFinder is an Authorizer that knows legal holds.
type HoldFinder interface {
	Authorizer
	// FindHold returns the ID of a policy that forbids the request, if there is one. It needs no policy that permits
	// the request.
	FindHold(*AuthorizationRequest) (policy string, isHeld bool)
}

// heldError means that a decision would erase personal data that is under a legal hold.
type heldError struct{ policy string }

func (e *heldError) Error() string { return fmt.Sprintf("the policy %s forbids the erasure", e.policy) }

// checkHolds returns a *heldError if a handler has returned Forgotten for a stream that an ordinary erasure could not
// erase. So the policies are asked about the sender of ordinary erasures, not about the sender of the command.
func (h *commandHandler) checkHolds(cmd *wire.Command) error {
	holds, hasHolds := h.auth.authorize.(HoldFinder)
	if !hasHolds || cmd.Type == personal.ForgetType { // isPermitted has checked that command
		return nil
	}

	result := &h.scratch.decision
	for i := range result.events {
		envelope := &result.events[i]
		if envelope.Type != personal.ForgottenType {
			continue
		}

		stream := result.changes[result.changeIndexes[i]].before
		policy, isHeld := holds.FindHold(&AuthorizationRequest{
			Principal: principal.Principal{Kind: principal.Service, ID: personal.Service},
			Command:   personal.ForgetType,
			Tenant:    envelope.Tenant,
			Aggregate: envelope.Aggregate,
			Stream:    envelope.Stream,
			Exists:    stream.Exists(),
			Facts:     func() aggregates.Facts { return stream.typ.Facts(envelope.Stream, stream.State) },
		})
		if isHeld {
			return &heldError{policy: policy}
		}
	}

	return nil
}

// setHeld sets the outcome of a command that checkHolds has stopped.
func (h *commandHandler) setHeld(rec *kgo.Record, cmd *wire.Command, held *heldError, outcome *wire.Outcome) {
	h.scratch.denial = Denial{
		Principal: cmp.Or(h.scratch.sender.trustedAs, h.scratch.sender.principal.String()),
		Tenant:    cmd.Tenant,
		Aggregate: cmd.Aggregate,
		Stream:    cmd.Stream,
		Command:   cmd.Type,
		CommandID: cmd.ID,
		Code:      wire.CodeLegalHold,
		Policy:    held.policy,
		Reason:    "it would erase personal data that must be kept",
		Partition: rec.Partition,
		Offset:    rec.Offset,
	}
	h.setDenial(cmd, outcome)
}
