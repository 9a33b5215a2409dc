package httpapi

import (
	"errors"
	"sync"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// variantOf returns the name of the variant that would decide the caller's commands to a stream, or "" for the default.
// As in the processor, the stream's own assignment comes first, and a new one counts only if it would be signed.
func (h *Handler) variantOf(call *api.Call, stream aggregates.Snapshot, unit string) string {
	typ, assigner := call.Aggregate, h.cfg.Assigner
	if assigner == nil {
		return ""
	}
	if kept, ok := wire.ParseAssignment(stream.Assignment); ok && assigner.IsSticky(typ.Name, kept.Experiment) {
		return kept.Variant
	}

	ctx := call.Request.Context()
	caller := typ.Caller(principal.FromContext(ctx))
	if caller.Kind == principal.Anonymous && h.cfg.SignsCommands {
		return ""
	}

	readsAll := h.guard.Scope(caller, typ.Plural+".read").IsAll()
	units := api.UnitsOf(ctx, typ, call.Stream, readsAll, func() string { return unit })
	assigned, _ := wire.ParseAssignment(assigner.Assign(typ.Name, units))
	return assigned.Variant
}

// trialTimeout limits one decision of a variant in a preview.
const trialTimeout = time.Second

// trials runs variants other than the default, which may have unknown bugs.
type trials struct {
	// stuck has the aggregate types and names of the variants that have timed out, and have not returned yet.
	stuck sync.Map
}

// decide returns the decision of a variant. It reports false if the default variant must decide, because the variant is
// that one, is not registered, fails or does not return.
func (t *trials) decide(
	typ *aggregates.Type, name string, command wire.Command, body, state any,
) (_ decision, hasDecided bool) {
	key := [2]string{typ.Name, name}
	variant, isRegistered := typ.Variant(name)
	if _, isStuck := t.stuck.Load(key); isStuck || !isRegistered || variant.Name == typ.Variants()[0] {
		return decision{}, false
	}

	var decided decision
	done := usercode.Go(func() error {
		decided = decisionOf(variant.Decide(command, body, state))
		return decided.err
	})
	select {
	case err := <-done:
		_, isRejection := errors.AsType[*event.Rejection](err)
		return decided, err == nil || isRejection
	case <-time.After(trialTimeout):
		t.stuck.Store(key, true)
		go func() {
			<-done //nolint:errcheck // Nobody needs the result any more.
			t.stuck.Delete(key)
		}()
		return decision{}, false
	}
}
