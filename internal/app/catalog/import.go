package catalog

import (
	"io"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
)

// Import converts files of one format, such as the export of another system, to commands. Register it with
// Entry.Import.
type Import struct {
	// Name identifies the format. It is in lower case, such as "cdnow".
	Name string
	// Read returns all commands in a file. Commands for the same stream are executed in the returned order. Errors
	// should wrap event.ErrMalformed and include the line number.
	Read func(r io.Reader) ([]Imported, error)
}

// Imported is a command that an [Import] has read.
type Imported struct {
	// ID is the idempotency key. It must be the same each time the file is read, so that nothing is imported twice.
	ID string
	// Tenant is required if the stream's aggregate type has tenants.
	Tenant string
	Stream event.StreamID
	// Time is when the action happened. Zero means the time at which the command is decided.
	Time time.Time
	// Metadata is copied to the command's events, for example to record the source of the command. Optional.
	Metadata event.Metadata
	// Body is a command of one of the application's aggregate types.
	Body proto.Message
	// DuplicateCode is an optional rejection code that means "already imported". After the deduplication window, the
	// processor no longer recognizes a repeated ID, so the command reaches its handler again. If the handler rejects
	// the command with this code, the import does not count a failure.
	DuplicateCode string
}
