package producer

import (
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
)

// Import reads commands from files of one format, such as what another system exports.
type Import struct {
	// Name is lower case, such as "cdnow".
	Name string
	// Read returns all commands of a file. Those of one stream are carried out in this order. Errors should wrap
	// event.ErrMalformed and name the line.
	Read func(r io.Reader) ([]Imported, error)
}

// Imported is a command of an Import.
type Imported struct {
	// ID is the idempotency key. It must be the same each time the file is read, so that nothing is imported twice.
	ID string
	// Tenant is required if the stream's aggregate type has tenants.
	Tenant string
	Stream event.StreamID
	// Time is when it happened. Zero means now.
	Time time.Time
	// Body is a message that one of the program's aggregate types accepts as a command.
	Body proto.Message
	// DuplicateCode is the code with which the command is rejected if it has been carried out so long ago that its ID
	// is forgotten. Such a rejection is no mistake. Optional.
	DuplicateCode string
}
