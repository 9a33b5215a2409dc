package elasticsearch

import (
	"errors"
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/indexing"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// maxVersion is the highest Index.Version.
const maxVersion = 999_999

// Index defines an index of the application. Add it with [Part]. All fields are required.
//
// The index is a read model. It is filled in bulk, and rebuilt next to the version that readers see. Other programs,
// such as Kibana, search the alias "<prefix>-<Name>", which shows the documents of all tenants.
//
// While Elasticsearch is down, its disk is full or the index is closed, the events wait in Kafka.
type Index struct {
	// Name consists of lower case letters, digits and underscores. It must differ from the names of lists and other
	// consumers, and must not end in "_search".
	Name string
	// Version is a number from 1 to 999,999. Raise it to rebuild the index after a change of the Definition or the
	// Documents. The application does not start if the Definition, the joins or the indexed event types have changed
	// without it, or if the functions return other documents than the index contains.
	//
	// If Elasticsearch considers the new Definition invalid, the application does not start either, and the index stays
	// as it is. If documents of the old index fail in the new one, queries are not switched to it: correct the
	// Definition and raise Version again, or roll back. After a switch, the old index stays until the next rebuild, or
	// until `cqrsflow projection drop`.
	Version int
	// Definition is a JSON object with "mappings" and, optionally, "settings", as in Elasticsearch's request to create
	// an index. The field "cqrsflow" is reserved, and the mappings cannot set "_source" or "_routing".
	//
	// The settings may name an ingest pipeline as "default_pipeline". It gets only your documents, and must keep their
	// field "cqrsflow". A "final_pipeline" also gets the tombstones that stand for removed documents, because
	// Elasticsearch lets no document skip it. Give its processors the condition "if": "ctx.cqrsflow?.hidden != true".
	Definition string
	// Documents is the result of [FromEvents] or [From].
	Documents Documents
}

// Documents describes how the documents of an [Index] are built. Create it with [FromEvents] or [From].
type Documents struct{ source documentSource }

// documentSource is the part of a definition that differs between an index of events and an index of states.
type documentSource interface {
	// connect checks the source, and returns the index with it. custom has the name, the version and the layout.
	connect(custom indexing.Custom, types []*aggregates.Type, lists []*listing.List) (indexing.Index, error)
}

// projection checks the index, and connects it to the program's aggregate types and lists. Errors wrap event.ErrConfig.
func (x Index) projection(types []*aggregates.Type, lists []*listing.List) (readmodel.Projection, error) {
	index, err := x.resolve(types, lists)
	if err != nil {
		return readmodel.Projection{}, fmt.Errorf("%w: the index %q: %w", event.ErrConfig, x.Name, err)
	}

	return index.Projection(), readmodel.CheckModel(index)
}

func (x Index) resolve(types []*aggregates.Type, lists []*listing.List) (indexing.Index, error) {
	switch {
	case strings.HasSuffix(x.Name, readmodel.MirrorSuffix):
		return indexing.Index{},
			fmt.Errorf("choose another Name: only built-in indexes end in %q", readmodel.MirrorSuffix)
	case x.Version < 1 || x.Version > maxVersion:
		return indexing.Index{}, fmt.Errorf("its Version is %d; it must be from 1 to %d", x.Version, maxVersion)
	case x.Documents.source == nil:
		return indexing.Index{}, errors.New("it has no Documents: call elasticsearch.FromEvents or elasticsearch.From")
	}

	layout, err := elastic.ParseLayout(x.Definition)
	if err != nil {
		return indexing.Index{}, fmt.Errorf("its Definition: %w", err)
	}

	return x.Documents.source.connect(indexing.Custom{Name: x.Name, Version: x.Version, Layout: layout}, types, lists)
}
