package program

import (
	"io/fs"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/http/routeapi"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	queryserver "github.com/cqrsflow/cqrsflow/query/server"
	schedulev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/schedule/v1"
)

// Deadline is a time field of a state, and the command that is sent at that time.
type Deadline struct {
	Field   string
	Command proto.Message
	Time    DeadlineTime
}

// DeadlineTime is cqrsflow.DeadlineTime.
type DeadlineTime string

// The values of DeadlineTime.
const (
	DueTime    DeadlineTime = "due"
	FiringTime DeadlineTime = "firing"
)

// Schedule is the item of a part of package schedule (see ItemPart). Its job is the subscriber with the same name.
type Schedule struct {
	Name string
	Zone *time.Location
	// Define starts the schedule's periods. It is sent to the stream of Type whose ID is the Name.
	Type   *aggregates.Type
	Define *schedulev1.Define
}

// Entry is one addition to an application: the content of a cqrsflow.Part, apart from a feature. Only the fields for
// that kind of addition are set.
type Entry struct {
	// Type is an aggregate type.
	Type *aggregates.Type
	// Err is the error that prevented the creation of the part. New returns it.
	Err error
	// Options configures the list of Type's streams. Type has a list only if Options.List is not nil.
	listing.Options
	// Deadlines are the commands that are sent to the list's streams at certain times.
	Deadlines []Deadline

	Projection *projection.Spec
	Table      *consumerserver.TableDefinition
	Reactor    *reactor.Spec
	Outbound   *consumerserver.Outbound
	Subscriber *subscriber.Spec
	// OnlyStream, if set, is the only stream whose events the Subscriber gets.
	OnlyStream event.StreamID
	Query      *queryserver.Operation
	Composite  *compose.Route
	Prepare    *preparer.Func
	Route      *routeapi.Route
	Worker     *Worker
	// Indexes contains a function for each custom search index, which connects the index to the program's aggregate
	// types and lists.
	Indexes []func([]*aggregates.Type, []*listing.List) (readmodel.Projection, error)
	// Removed contains the names of parts that earlier releases had.
	Removed []string
	// Tenants turns on multi-tenancy for all aggregate types, except those that are declared with decider.Shared.
	Tenants bool
	// Policies is the text of Cedar policies, which are added to the built-in ones.
	Policies string
	// Schema contains .proto files, of which only the comments are used.
	Schema fs.FS
	Import *imports.Spec
}
