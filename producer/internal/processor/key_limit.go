package processor

import (
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Each subject of each event gets a key, which is a row in PostgreSQL. A subject takes only a few bytes of a command,
// so the limits on bytes do not bound this work. All commands of a transaction wait until its keys are stored.
const (
	// maxCommandKeys is the maximum number of keys for the events of one command.
	maxCommandKeys = 1000
	// batchKeys is to the keys of a transaction what Config.BatchBytes is to its bytes (see resizeBatch).
	batchKeys = 5000
)

// checkKeyLimit returns a rejection if the decision would have too many keys with one more event. data is the encoded
// form of body. The check creates no keys, so a rejected command costs little.
func (h *commandHandler) checkKeyLimit(data []byte, body any) error {
	remaining := maxCommandKeys - len(h.scratch.decision.keys)
	if len(data) <= remaining { // each subject takes at least one byte
		return nil
	}

	subjects := map[string]bool{}
	personal.Each(body.(proto.Message), func(parent protoreflect.Message, mark personal.Mark) {
		subjects[mark.SubjectIn(parent)] = true
	})
	if len(subjects) <= remaining {
		return nil
	}

	return event.Reject(wire.CodeEventTooLarge, "the command's events would have personal data of more than %d "+
		"subjects, counted for each event; send several smaller commands", maxCommandKeys)
}
