package elasticsearch

import (
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// maxVersion is the highest Index.Version.
const maxVersion = 999_999

// Index defines an index of the application, with one document for each stream of an aggregate type. Add it with
// [Part]. All fields are required.
//
// The index is a read model. It is filled in bulk, rebuilt next to the version that readers see, and follows erasures.
// Other programs, such as Kibana, search the alias "<prefix>-<Name>", which shows the documents of all tenants.
type Index struct {
	// Name consists of lower case letters, digits and underscores. It must differ from the names of lists and other
	// consumers, and must not end in "_search".
	Name string
	// Version is a number from 1 to 999,999. Raise it to rebuild the index after a change of the function, the joins or
	// the Definition. The application does not start if the joins or the Definition have changed without it.
	Version int
	// Definition is a JSON object with "mappings" and, optionally, "settings", as in Elasticsearch's request to create
	// an index. The field "cqrsflow" is reserved, and the mappings cannot set "_source" or "_routing".
	Definition string
	// Documents is the result of [From].
	Documents Documents
}

// Documents describes how the documents of an [Index] are built. Create it with [From].
type Documents struct {
	source   viewOf
	joins    []*join
	document func(*Source, any) any
}

// viewOf is an aggregate type, and the message that the application expects as its view.
type viewOf struct {
	aggregate *aggregates.Type
	err       error
	message   reflect.Type
}

func newViewOf[V, S proto.Message](aggregate *decider.Aggregate[S]) viewOf {
	typ, err := aggregates.TypeOf(aggregate)
	return viewOf{aggregate: typ, err: err, message: reflect.TypeFor[V]()}
}

// From builds a document from each row of an aggregate's list ([cqrsflow.List]). V is the message of the aggregate's
// [decider.View], or its state if it has no view. Hidden and deleted streams have no document.
//
// The function returns a value that encoding/json encodes as an object, a proto.Message, or nil for no document. It
// must be pure: it does no I/O, reads no clock, and does not modify its arguments. It is called concurrently, whenever
// the stream or one of its joined streams has changed.
//
// If the function panics, or Elasticsearch rejects the result, the stream has no document. An event of the stream
// itself then becomes a dead letter. After an event of a joined stream, the failure is logged instead, so that the
// other documents are still updated.
func From[S, V proto.Message](
	aggregate *decider.Aggregate[S], document func(source *Source, view V) any, joins ...Joiner,
) Documents {
	documents := Documents{source: newViewOf[V](aggregate)}
	if document != nil {
		documents.document = func(source *Source, view any) any { return document(source, view.(V)) }
	}

	for _, joiner := range joins {
		documents.joins = append(documents.joins, joiner.definition())
	}

	return documents
}

// Source describes the stream of a document. A test can create one, and add views with [Joined.Set].
type Source struct {
	ID event.StreamID
	// Tenant is empty if the stream has no tenant.
	Tenant  string
	Version event.Version
	// CreatedAt and UpdatedAt are when the stream's first and latest events were recorded, in UTC.
	CreatedAt, UpdatedAt time.Time

	// views has an element for each of the joins. isComplete is false in a Source that a test has created.
	joins      []*join
	views      []any
	isComplete bool
}

// Joiner is a [Joined] with any type of view.
type Joiner interface{ definition() *join }

type join struct {
	target viewOf
	field  string
}

// Joined gives the function of a document the view of another stream. Create it with [Join].
type Joined[V proto.Message] struct{ join *join }

// Join declares that a field contains the ID of a stream of an aggregate, whose view has the type V:
//
//	var aircraft = elasticsearch.Join[*planev1.State](plane.Aggregate, "tail")
//
// Pass the result to [From]. The field must be a single text in the [cqrsflow.List] of the indexed aggregate. The
// joined aggregate needs a list, too. Its stream belongs to the same tenant, unless the aggregate is [decider.Shared].
//
// Each change of a joined stream writes all documents that refer to it again.
func Join[V, S proto.Message](aggregate *decider.Aggregate[S], field string) Joined[V] {
	return Joined[V]{&join{target: newViewOf[V](aggregate), field: field}}
}

func (j Joined[V]) definition() *join { return j.join }

// Get returns the view of the joined stream, or nil if that stream does not exist, is hidden or was deleted. It panics
// if the join was not passed to [From].
func (j Joined[V]) Get(source *Source) (view V) {
	i := slices.Index(source.joins, j.join)
	if i < 0 && source.isComplete {
		panic("pass the join of the field " + j.join.field + " to elasticsearch.From")
	}

	if i >= 0 {
		view, _ = source.views[i].(V)
	}

	return view
}

// Set sets the result of [Joined.Get], so that a test can call the function of a document without a server.
func (j Joined[V]) Set(source *Source, view V) {
	source.joins = append([]*join{j.join}, source.joins...)
	source.views = append([]any{view}, source.views...)
}
