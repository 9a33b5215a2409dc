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

// Preview is what a command would do to a stream now.
type Preview struct {
	Command  string `json:"command" doc:"The command's name in its path." example:"ship"`
	Accepted bool   `json:"accepted" doc:"False if the aggregate's rules would refuse it. A command that needs other fields than its example has, and a transaction, can still be refused."`
	Code     string `json:"code,omitempty" doc:"Why it would be refused." example:"order_not_paid"`
	Detail   string `json:"detail,omitempty" doc:"The same, in words."`
}

// PreviewList has the commands that the caller may send.
type PreviewList struct {
	Items []Preview `json:"items" nullable:"false"`
}

// Preview is GET /v1/{aggregates}/{id}/preview. It decides each command on the stream's state, and publishes nothing.
func (h *Handler) Preview(c *apicore.Call) error {
	req, err := apicore.QueryRequest(c)
	if err != nil {
		return err
	}

	s, err := h.service.CurrentState(c.Request.Context(), req, c.PathStream())
	if err != nil {
		return err
	}

	who := c.Aggregate.Caller(principal.FromContext(c.Request.Context()))
	tenant, _ := c.Aggregate.Tenant(c.Request.Context()) // reading the state has needed it
	list := PreviewList{Items: []Preview{}}
	for _, ct := range c.Aggregate.Commands {
		if !ct.Public || !h.service.CanSend(who, ct.Type) {
			continue
		}

		one := Preview{Command: ct.Name, Accepted: true}
		if r := refusal(c.Aggregate, ct, event.Command{
			Type:      ct.Type,
			Tenant:    tenant,
			Boundary:  c.Aggregate.Boundary,
			Aggregate: c.Aggregate.Name,
			Stream:    c.Stream,
			Principal: who.String(),
			Version:   s.Version,
		}, s.State); r != nil {
			one.Accepted = false
			one.Code = r.Code
			one.Detail = r.Message
		}

		list.Items = append(list.Items, one)
	}

	return c.WriteTagged("", list)
}

// refusal decides a command with the body of its example, or an empty one, and returns why it is rejected. It returns
// nil if it is not, or if that depends on fields that only the sender knows.
func refusal(t *aggregates.Type, ct aggregates.Command, c event.Command, state any) (r *event.Rejection) {
	defer func() {
		if recover() != nil { // as the processor does, which reports it
			r = nil
		}
	}()
	text := ct.Example
	if text == "" {
		text = "{}"
	}

	body, err := t.Codec.DecodeCommand(ct.Type, schemas.ContentTypeJSON, []byte(text))
	if err != nil || len(t.Codec.ValidateCommand(body)) > 0 {
		return nil
	}

	c.ID, c.Time = "preview", time.Now().UTC()
	c.RecordedTime = c.Time
	_, err = t.Decide(c, body, state)
	r, _ = errors.AsType[*event.Rejection](err)
	return r
}
