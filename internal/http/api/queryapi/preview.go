package queryapi

import (
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// Preview reports whether a stream would accept a command in its current state.
type Preview struct {
	Command  string `json:"command" doc:"The command's name in its path." example:"ship"`
	Accepted bool   `json:"accepted" doc:"False if the aggregate's rules would reject the command. Even if true, a transaction can be rejected, and so can a command whose fields differ from its example."`
	Code     string `json:"code,omitempty" doc:"The reason why the command would be rejected, as a code." example:"order_not_paid"`
	Detail   string `json:"detail,omitempty" doc:"The reason as text."`
}

// PreviewList contains the commands that the caller may send.
type PreviewList struct {
	Items []Preview `json:"items" nullable:"false"`
}

// Preview is GET /v1/{aggregates}/{id}/preview. It decides each command on the stream's state, and publishes nothing.
func (h *Handler) Preview(c *apicore.Call) error {
	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	snapshot, err := h.service.CurrentState(c.Request.Context(), req, c.PathStream())
	if err != nil {
		return err
	}

	caller := c.Aggregate.Caller(principal.FromContext(c.Request.Context()))
	tenant, _ := c.Aggregate.Tenant(c.Request.Context()) // cannot fail: CurrentState has checked the tenant
	list := PreviewList{Items: []Preview{}}
	for _, commandType := range c.Aggregate.Commands {
		if !commandType.Public || !h.service.CanSend(caller, commandType.Type) {
			continue
		}

		command := event.Command{
			Type:      commandType.Type,
			Tenant:    tenant,
			Boundary:  c.Aggregate.Boundary,
			Aggregate: c.Aggregate.Name,
			Stream:    c.Stream,
			Principal: caller.String(),
			Version:   snapshot.Version,
		}
		preview := Preview{Command: commandType.Name, Accepted: true}
		if rejection := predictRejection(c.Aggregate, commandType, command, snapshot.State); rejection != nil {
			preview.Accepted = false
			preview.Code = rejection.Code
			preview.Detail = rejection.Message
		}

		list.Items = append(list.Items, preview)
	}

	return c.WriteTagged("", list)
}

// predictRejection decides a command with the body of its example, or with an empty body if there is no example. It
// returns nil if the command is not rejected, or if the decision depends on fields that only the sender can provide.
func predictRejection(
	typ *aggregates.Type,
	commandType aggregates.Command,
	command event.Command,
	state any,
) (rejection *event.Rejection) {
	defer func() {
		if recover() != nil { // the processor also recovers from this panic, and reports it
			rejection = nil
		}
	}()
	text := commandType.Example
	if text == "" {
		text = "{}"
	}

	body, err := typ.Codec.DecodeCommand(commandType.Type, schemas.ContentTypeJSON, []byte(text))
	if err != nil || len(typ.Codec.ValidateCommand(body)) > 0 {
		return nil
	}

	command.ID = "preview"
	command.Time = time.Now().UTC()
	command.RecordedTime = command.Time
	_, err = typ.Decide(command, body, state)
	rejection, _ = errors.AsType[*event.Rejection](err)
	return rejection
}
