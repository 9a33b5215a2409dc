// Package program connects what a program consists of: cqrsflow's own parts, and the aggregate types, lists, read
// models, reactors, subscribers and queries that are added.
package program

import (
	"io/fs"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/postgres"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	"github.com/cqrsflow/cqrsflow/consumers/subscribe"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/compose"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
	"github.com/cqrsflow/cqrsflow/internal/readside/readstore"
	"github.com/cqrsflow/cqrsflow/producer"
)

// Deadline is a time field of a state, and the command that is sent at that time.
type Deadline struct {
	Field   string
	Command proto.Message
}

// Part is something that a program adds. Only the fields for that thing are set.
type Part struct {
	Type *aggregates.Type
	// Err is why there is no Type. New returns it.
	Err error
	// Options are those of the collection of Type's streams. It has one if List is not nil.
	listing.Options
	// Deadlines are the commands that are sent to the list's streams at certain times.
	Deadlines []Deadline

	Projection *postgres.Spec
	Reactor    *reactor.Spec
	Subscriber *subscribe.Spec
	Query      *readstore.Operation
	Composite  *compose.Route
	// Tenants gives every aggregate type tenants, unless it is shared.
	Tenants bool
	// Policies is the text of Cedar policies, which are added to the built-in ones.
	Policies string
	// Schema has .proto files, of which only the comments are used.
	Schema fs.FS
	Import *producer.Import
}
