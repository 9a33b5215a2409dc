package elasticsearch

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// states is the documentSource of [From].
type states struct {
	view     viewOf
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

// From defines an index of states, which has a document for each row of an aggregate's list ([cqrsflow.List]). V is the
// message of the aggregate's [decider.View], or its state if it has no view. Hidden and deleted streams have no
// document, and the documents follow erasures.
//
// The function returns a value that encoding/json encodes as an object, a proto.Message, or nil for no document. It
// must be pure: it does no I/O, reads no clock, and does not modify its arguments. It is called concurrently, whenever
// the stream or one of its joined streams has changed.
//
// If the function panics, or Elasticsearch rejects the result, the stream has no document. An event of the stream
// itself then becomes a dead letter, and the next event of the stream retries the document. After an event of a joined
// stream, the failure is logged instead, so that the other documents are still updated. The missing document is tried
// again when its stream or the joined stream changes next. Until then, `cqrsflow consumer list` shows the problem, and
// the metric cqrsflow_consumer_failing is 1.
//
// The index is rebuilt whenever one of the lists that it reads is rebuilt. `cqrsflow verify` names the documents that
// somebody has changed, and its flag --heal rebuilds the index.
func From[S, V proto.Message](
	aggregate *decider.Aggregate[S], document func(source *Source, view V) any, joins ...Joiner,
) Documents {
	documents := states{view: newViewOf[V](aggregate)}
	if document != nil {
		documents.document = func(source *Source, view any) any { return document(source, view.(V)) }
	}

	for _, joiner := range joins {
		documents.joins = append(documents.joins, joiner.definition())
	}

	return Documents{source: documents}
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
//
// A join follows one reference, in one direction. An order can include its customer, but not a further stream that the
// customer refers to. Nor can a customer's document collect all orders that refer to that customer. In a unit test,
// provide the joined stream with the method Set.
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

// connect implements documentSource.
func (s states) connect(custom indexing.Custom, _ []*aggregates.Type, lists []*listing.List) (indexing.Index, error) {
	if s.document == nil {
		return indexing.Index{}, errors.New("pass a function to elasticsearch.From")
	}

	list, err := s.view.findList(lists)
	if err != nil {
		return indexing.Index{}, err
	}

	custom.Document = s.build
	for _, declared := range s.joins {
		if declared == nil {
			return indexing.Index{}, errors.New("create its joins with elasticsearch.Join")
		}

		resolved, err := declared.resolve(list, lists)
		if err != nil {
			return indexing.Index{}, fmt.Errorf("the join of the field %q: %w", declared.field, err)
		}

		custom.Joins = append(custom.Joins, resolved)
	}

	return indexing.Index{List: list, Custom: &custom}, nil
}

// build implements indexing.Custom.Document.
func (s states) build(row elastic.Row, view any, joined []any) any {
	return s.document(&Source{
		ID:         row.ID,
		Tenant:     row.Tenant,
		Version:    row.Version,
		CreatedAt:  row.Created.UTC(),
		UpdatedAt:  row.Updated.UTC(),
		joins:      s.joins,
		views:      joined,
		isComplete: true,
	}, view)
}

func (v viewOf) findList(all []*listing.List) (*listing.List, error) {
	if v.err != nil {
		return nil, v.err
	}

	i := slices.IndexFunc(all, func(list *listing.List) bool { return list.Type.Name == v.aggregate.Name })
	if i < 0 {
		return nil, fmt.Errorf("the program has no list of %s: add cqrsflow.Aggregate with cqrsflow.List()",
			v.aggregate.Plural)
	}

	if actual := reflect.TypeOf(all[i].Type.Viewed()); actual != v.message {
		return nil, fmt.Errorf("the view of %s is a %v, not a %v", v.aggregate.Plural, actual, v.message)
	}

	return all[i], nil
}

func (j *join) resolve(from *listing.List, all []*listing.List) (indexing.Join, error) {
	target, err := j.target.findList(all)
	if err != nil {
		return indexing.Join{}, err
	}
	if target.Type.Tenanted && !from.Type.Tenanted {
		return indexing.Join{}, fmt.Errorf("%s belong to tenants, but %s do not", target.Type.Plural, from.Type.Plural)
	}

	field, err := from.Field(j.field)
	if err != nil {
		return indexing.Join{}, err
	}
	if field.Kind != listing.Text || field.Repeated {
		return indexing.Join{}, errors.New("the field must be a single text, with the ID of a stream")
	}

	return indexing.Join{Field: field, List: target}, nil
}
