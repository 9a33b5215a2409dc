package httpapi

import (
	"cmp"
	"errors"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// preview is GET /v1/{aggregates}/{id}/preview. It decides each command on the stream's state, and publishes nothing.
func (h *Handler) preview(call *api.Call) error {
	req, err := api.QueryRequest(call)
	if err != nil {
		return err
	}

	unit, _, err := api.SingleHeader(call.Request.Header, api.UnitHeader)
	if err := cmp.Or(err, api.CheckUnit(api.UnitHeader, unit)); err != nil {
		return err
	}

	snapshot, err := h.service.CurrentState(call.Request.Context(), req, call.PathStream())
	if err != nil {
		return err
	}

	caller := call.Aggregate.Caller(principal.FromContext(call.Request.Context()))
	tenant, _ := call.Aggregate.Tenant(call.Request.Context()) // cannot fail: CurrentState has checked the tenant
	variant := h.variantOf(call, snapshot, unit)
	list := api.PreviewList{Items: []api.Preview{}}
	for _, commandType := range call.Aggregate.Commands {
		stream := call.Aggregate.At(tenant, call.Stream)
		if !commandType.Public || !h.guard.CanSendTo(caller, commandType, stream, snapshot.State) {
			continue
		}

		command := wire.Command{
			Type:      commandType.Type,
			Tenant:    tenant,
			Boundary:  call.Aggregate.Boundary,
			Aggregate: call.Aggregate.Name,
			Stream:    call.Stream,
			Principal: caller.String(),
			Version:   snapshot.Version,
			Time:      h.cfg.Now().UTC(),
		}
		preview := api.Preview{Command: commandType.Name, Accepted: true}
		rejection := h.predictRejection(call.Aggregate, variant, commandType, command, snapshot.State)
		if rejection != nil {
			preview.Accepted = false
			preview.Code = rejection.Code
			preview.Detail = rejection.Message
		}

		list.Items = append(list.Items, preview)
	}

	return call.WriteTagged("", list)
}

// predictRejection decides a command without sending it. The body is the example that the command was registered with,
// or an empty object if there is no example. It returns nil if the command is not rejected, or if that body is invalid.
// In the latter case, the decision depends on fields that only the sender can provide. It also returns nil for a
// command with prepared fields, because the decision depends on these fields.
func (h *Handler) predictRejection(
	typ *aggregates.Type,
	variant string,
	commandType aggregates.Command,
	command wire.Command,
	state any,
) (rejection *event.Rejection) {
	if commandType.Prepared != "" {
		return nil
	}

	defer func() {
		if recover() != nil { // a panic is no rejection; the processor reports it if the command is really sent
			rejection = nil
		}
	}()
	text := commandType.Example
	if text == "" {
		text = "{}"
	}

	body, err := typ.Codec.DecodeCommand(commandType.Type, codec.ContentTypeJSON, []byte(text))
	if err != nil || len(typ.Codec.ValidateCommand(body)) > 0 {
		return nil
	}

	command.ID = "preview"
	command.RecordedTime = command.Time
	decided, hasDecided := h.trials.decide(typ, variant, command, body, state)
	if !hasDecided {
		decided = decisionOf(typ.Decide(command, body, state))
	}

	if decided.erases && h.guard.IsHeld(typ.At(command.Tenant, command.Stream), state) {
		return &event.Rejection{Code: wire.CodeLegalHold, Message: "it would erase personal data that must be kept"}
	}

	rejection, _ = errors.AsType[*event.Rejection](decided.err)
	return rejection
}

// decision is what a preview needs of a handler's result.
type decision struct {
	// erases is true if the events include Forgotten.
	erases bool
	err    error
}

func decisionOf(events []any, err error) decision {
	isErasure := func(e any) bool {
		_, isForgotten := e.(*cqrsflowv1.Forgotten)
		return isForgotten
	}
	return decision{erases: err == nil && slices.ContainsFunc(events, isErasure), err: err}
}
