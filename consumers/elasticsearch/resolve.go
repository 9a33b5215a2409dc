package elasticsearch

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/elastic"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/internal/mirror"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// projection checks the index, and connects it to the program's lists. Errors wrap event.ErrConfig.
func (x Index) projection(all []*listing.List) (readmodel.Projection, error) {
	index, err := x.resolve(all)
	if err != nil {
		return readmodel.Projection{}, fmt.Errorf("%w: the index %q: %w", event.ErrConfig, x.Name, err)
	}

	return index.Projection(), readmodel.CheckModel(index)
}

func (x Index) resolve(all []*listing.List) (mirror.Index, error) {
	switch {
	case strings.HasSuffix(x.Name, readmodel.MirrorSuffix):
		return mirror.Index{},
			fmt.Errorf("choose another Name: only built-in indexes end in %q", readmodel.MirrorSuffix)
	case x.Version < 1 || x.Version > maxVersion:
		return mirror.Index{}, fmt.Errorf("its Version is %d; it must be from 1 to %d", x.Version, maxVersion)
	case x.Documents.document == nil:
		return mirror.Index{}, errors.New("it has no Documents: call elasticsearch.From with a function")
	}

	layout, err := elastic.ParseLayout(x.Definition)
	if err != nil {
		return mirror.Index{}, fmt.Errorf("its Definition: %w", err)
	}

	list, err := x.Documents.source.findList(all)
	if err != nil {
		return mirror.Index{}, err
	}

	custom := &mirror.Custom{Name: x.Name, Version: x.Version, Layout: layout, Document: x.Documents.build}
	for _, declared := range x.Documents.joins {
		if declared == nil {
			return mirror.Index{}, errors.New("create its joins with elasticsearch.Join")
		}

		resolved, err := declared.resolve(list, all)
		if err != nil {
			return mirror.Index{}, fmt.Errorf("the join of the field %q: %w", declared.field, err)
		}

		custom.Joins = append(custom.Joins, resolved)
	}

	return mirror.Index{List: list, Custom: custom}, nil
}

// build implements mirror.Custom.Document.
func (d Documents) build(row elastic.Row, view any, joined []any) any {
	return d.document(&Source{
		ID:         row.ID,
		Tenant:     row.Tenant,
		Version:    row.Version,
		CreatedAt:  row.Created.UTC(),
		UpdatedAt:  row.Updated.UTC(),
		joins:      d.joins,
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

func (j *join) resolve(from *listing.List, all []*listing.List) (mirror.Join, error) {
	target, err := j.target.findList(all)
	if err != nil {
		return mirror.Join{}, err
	}
	if target.Type.Tenanted && !from.Type.Tenanted {
		return mirror.Join{}, fmt.Errorf("%s belong to tenants, but %s do not", target.Type.Plural, from.Type.Plural)
	}

	field, err := from.Field(j.field)
	if err != nil {
		return mirror.Join{}, err
	}
	if field.Kind != listing.Text || field.Repeated {
		return mirror.Join{}, errors.New("the field must be a single text, with the ID of a stream")
	}

	return mirror.Join{Field: field, List: target}, nil
}
