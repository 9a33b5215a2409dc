package program

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/consumers/reactor"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
	"github.com/cqrsflow/cqrsflow/part"
)

// unwrapped is the content of a cqrsflow.Part: an entry of the catalog, a feature, or both.
type unwrapped struct {
	entry   *Entry
	feature *Feature
	// item is set in addition to feature, if an application can add the feature several times.
	item any
	// validate checks the item. It may be nil.
	validate func(*Program) error
}

func (c unwrapped) wrap() (wrapped part.Part) {
	hidden.Set[any](&wrapped, c)
	return wrapped
}

// unwrap returns the content of a part, which is empty for the zero value.
func unwrap(p part.Part) unwrapped {
	switch content := hidden.Get(p).(type) {
	case unwrapped:
		return content
	case projection.Spec:
		return unwrapped{entry: &Entry{Projection: &content}}
	case consumerserver.TableDefinition:
		return unwrapped{entry: &Entry{Table: &content}}
	case reactor.Spec:
		return unwrapped{entry: &Entry{Reactor: &content}}
	case subscriber.Spec:
		return unwrapped{entry: &Entry{Subscriber: &content}}
	case imports.Spec:
		return unwrapped{entry: &Entry{Import: &content}}
	default:
		return unwrapped{}
	}
}

// PartOf returns an entry of the catalog as a part.
func PartOf(p Entry) part.Part { return unwrapped{entry: &p}.wrap() }

// FeaturePart returns a feature as a part.
func FeaturePart(f Feature) part.Part { return ItemPart(f, nil, nil) }

// ItemPart returns a part for a feature that an application can add several times, such as an inbound topic.
// The program contains the feature once, and [Items] returns the items of all its parts.
//
// validate returns an error that wraps event.ErrConfig if the item does not fit the complete program. It may be nil.
func ItemPart(f Feature, item any, validate func(*Program) error) part.Part {
	f.Settings.Name = f.Name
	return unwrapped{feature: &f, item: item, validate: validate}.wrap()
}

// WithEntry adds an entry of the catalog to a feature's part.
func WithEntry(p part.Part, entry Entry) part.Part {
	content := unwrap(p)
	content.entry = &entry
	return content.wrap()
}

// WithoutConfig returns a feature's part without the settings that the application has given it in Go.
func WithoutConfig(p part.Part) part.Part {
	content := unwrap(p)
	content.feature = new(*content.feature)
	content.feature.Settings.Struct = reflect.Zero(reflect.TypeOf(content.feature.Settings.Struct)).Interface()
	return content.wrap()
}

// Items returns the program's items of type T, in the order of their parts. See [ItemPart].
func Items[T any](p *Program) []T {
	var items []T
	for _, item := range p.items {
		if typed, ok := item.(T); ok {
			items = append(items, typed)
		}
	}

	return items
}

// FeatureOf returns the name of the part's feature, or "" if the part is not a feature.
func FeatureOf(p part.Part) string {
	feature := unwrap(p).feature
	if feature == nil {
		return ""
	}

	return feature.Name
}

// KafkaOptions is the item of a part that adds options to the Kafka clients. See [ItemPart].
type KafkaOptions []kgo.Opt
