package processor

import (
	"cmp"
	"fmt"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// decodeBody decodes and validates a body. If the codec panics, the body counts as malformed.
func (h *commandHandler) decodeBody(
	part *partition,
	typ *aggregates.Type,
	cmd *wire.Command,
	contentType string,
	data []byte,
) (body any, violation *event.Rejection, err error) {
	if h.scratch.validBody != nil {
		return h.scratch.validBody.message, nil, nil
	}

	body, violation, err = decodeAndValidate(part.typ, typ, cmd, contentType, data)
	if h.reportIfPanic(part, cmd, "", err) {
		return nil, nil, fmt.Errorf("%w: the body could not be read", event.ErrMalformed)
	}

	return body, violation, err
}

// decodeAndValidate returns a body and why it is invalid, if it is. A panic of the codec becomes an error.
func decodeAndValidate(
	log, typ *aggregates.Type, cmd *wire.Command, contentType string, data []byte,
) (body any, violation *event.Rejection, err error) {
	err = usercode.Catch(func() (err error) {
		if body, err = typ.Codec.DecodeCommand(cmd.Type, contentType, data); err != nil {
			return err
		}

		violation = cmp.Or(cmd.MarkedRejection(), typ.CheckBody(body, log.Personal),
			aggregates.CheckInput(cmd, contentType, data, body))
		return nil
	})
	return body, violation, err
}
