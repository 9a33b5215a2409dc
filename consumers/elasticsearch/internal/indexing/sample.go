package indexing

import (
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

var _ readmodel.CustomIndex = Index{}

// DocumentsOf implements readmodel.CustomIndex. The index must be a custom one.
func (x Index) DocumentsOf(
	events []event.Recorded, viewOf func(event.Address) (any, bool),
) (documents [][]byte, err error) {
	var values []any
	if x.events() == nil {
		values = x.valuesOfState(events, viewOf)
	} else {
		for i := range events {
			values = append(values, x.events().Documents(&events[i])...)
		}
	}

	documents = make([][]byte, len(values))
	for i, value := range values {
		if documents[i], err = encodeValue(value); err != nil {
			return nil, err
		}
	}

	return documents, nil
}

// valuesOfState returns the result of Custom.Document for a stream, or nothing.
func (x Index) valuesOfState(events []event.Recorded, viewOf func(event.Address) (any, bool)) []any {
	first, last := events[0], events[len(events)-1]
	view, _ := viewOf(first.Address())
	if first.Aggregate != x.List.Type.Name || view == nil {
		return nil
	}

	joined := make([]any, len(x.joins()))
	for i, join := range x.joins() {
		id := event.StreamID(join.Field.Text(view.(proto.Message)))
		var isKnown bool
		joined[i], isKnown = viewOf(join.List.Type.At(first.Tenant, id))
		if !isKnown && id != "" {
			return nil
		}
	}

	row := elastic.Row{
		ID:      first.Stream,
		Tenant:  first.Tenant,
		Version: last.Version,
		Created: first.RecordedTime,
		Updated: last.RecordedTime,
	}
	return []any{x.Custom.Document(row, view, joined)}
}
