package processor

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// maxTextBytes is the length to which the texts of an outcome are truncated.
const maxTextBytes = 2 << 10

// attachState sets the outcome's version, and its state if the command requests the state.
func (h *commandHandler) attachState(part *partition, cmd *wire.Command, stream *loadedStream, outcome *wire.Outcome) {
	outcome.Version = stream.Version
	if cmd.ReturnState && stream.Version > 0 {
		outcome.State, _ = part.encoded(stream) // the outcome is valid without the state
	}
}

// fieldsOf returns a copy of a rejection's first field errors. It omits the others, to keep the outcome small.
func fieldsOf(r *event.Rejection) []event.FieldError {
	const maxFields = 20
	return slices.Clone(r.Fields[:min(len(r.Fields), maxFields)])
}

// trimOutcome drops optional parts of an outcome until it fits into maxBytes. It drops first the bodies of events, then
// the states of other streams, then the state of the command's stream, then the field errors after the first.
func trimOutcome(outcome *wire.Outcome, maxBytes int) {
	size := 0
	for i, field := range outcome.Fields {
		size += min(len(field.Field), maxTextBytes) + min(len(field.Message), maxTextBytes)
		if size > maxBytes {
			outcome.Fields = outcome.Fields[:max(i, 1)]
			break
		}
	}

	for _, ref := range outcome.Events {
		size += len(ref.Type) + len(ref.Aggregate) + len(ref.Stream) + refSize
	}

	nameBytes, stateBytes := 0, 0
	for _, stream := range outcome.Streams {
		nameBytes += len(stream.Aggregate) + len(stream.Stream) + refSize
		stateBytes += len(stream.State)
	}

	if size+nameBytes > maxBytes {
		outcome.Streams = nil
		nameBytes = 0
		stateBytes = 0
	}

	size += nameBytes
	if size+len(outcome.State) > maxBytes {
		outcome.State = nil
	}

	size += len(outcome.State)
	if size+stateBytes > maxBytes {
		for i := range outcome.Streams {
			outcome.Streams[i].State = nil
		}

		stateBytes = 0
	}

	size += stateBytes
	for _, body := range outcome.Bodies {
		size += len(body.ContentType) + len(body.Data) + refSize
	}

	if size > maxBytes {
		outcome.Bodies = nil
	}
}

// truncateText limits the length of a text in an outcome. If the broker rejected the outcome as too large, the command
// would be decided again and again.
func truncateText(s string) string { return bounded.Abbreviate(s, maxTextBytes) }
