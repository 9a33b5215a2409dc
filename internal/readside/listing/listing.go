package listing

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// JSON names of the times at which the first and the latest event of a stream were recorded. Collections can always be
// sorted by them, unless streams have a field of that name.
const (
	CreatedAt = "createdAt"
	UpdatedAt = "updatedAt"
)

// List defines how the streams of an aggregate type are listed and searched. It is immutable.
type List struct {
	Type *aggregates.Type
	// Fields are those by which it can be filtered and sorted.
	Fields []Field
	// SearchFields are what is searched, the most important first. Without any, it cannot be searched.
	SearchFields []SearchField
	// Owned reports whether streams have owners, whose rows others may not see.
	Owned bool
	// alike is true if no text was named, so that none counts more than another.
	alike bool
	view  protoreflect.MessageDescriptor
}

// Options say what a collection has. Fields are named as in JSON or in the schema, with dots for those of messages in
// messages: "dueAt", "address.city".
type Options struct {
	// List are the fields to filter and sort by: texts, numbers, bools, enums, times and money. Repeated texts, enums
	// and integers can be filtered by, too.
	List []string
	// Search are the texts to search, the most important first, also those in lists: "title", "notes.text". Nil turns
	// searching off; with an empty slice, all texts are searched.
	Search []string
}

var (
	// reserved are the parameters that every collection has.
	reserved = []string{"q", "sort", "limit", "cursor", "facets", "id", "version"}
	// always are the columns that its view always has.
	always = []string{"id", "version", "owner", "state", "created_at", "updated_at", "words", "bytes", "tenant"}
)

// New returns the collection of an aggregate type. Errors wrap event.ErrConfig.
func New(t *aggregates.Type, o Options) (*List, error) {
	bad := func(format string, args ...any) (*List, error) {
		return nil, fmt.Errorf("%w: the list of %s: "+format, append([]any{event.ErrConfig, t.Plural}, args...)...)
	}
	c := &List{Type: t, Owned: t.Owned(), view: t.Viewed().ProtoReflect().Descriptor()}
	taken := map[string]string{}
	columns := slices.Clone(always)
	for _, name := range reserved {
		taken[name] = "every list"
	}

	for _, name := range o.List {
		f, err := c.field(name)
		if err != nil {
			return bad("%w", err)
		}

		f.IgnoreCase = f.Kind == Text && slices.ContainsFunc(t.Unique, func(u aggregates.Unique) bool {
			return u.IgnoreCase && u.Field == f.Name
		})
		for _, p := range f.Params() {
			if by, twice := taken[p.Name]; twice {
				return bad("the field %q would add a parameter %q, which %s already has", name, p.Name, by)
			}

			taken[p.Name] = "the field " + f.Name
		}

		for slices.Contains(columns, f.Column) || f.Kind == Money && slices.Contains(columns, f.Column+"_currency") {
			f.Column = "state_" + f.Column
		}

		columns = append(columns, f.Column, f.Column+"_currency")
		c.Fields = append(c.Fields, f)
	}

	if o.Search == nil {
		return c, nil
	}
	if len(o.Search) == 0 {
		c.SearchFields, c.alike = texts(c.view), true
	}

	for _, name := range o.Search {
		p, err := find(c.view, name)
		if err != nil {
			return bad("%w", err)
		}

		if p.last().Kind() != protoreflect.StringKind {
			if p.last().Message() == nil {
				return bad("the field %q cannot be searched: it is not a text; List can filter by it", name)
			}

			return bad("the field %q cannot be searched: it is not a text; name its parts, such as %q",
				name, name+".text")
		}

		c.SearchFields = append(c.SearchFields, SearchField{Name: p.name(), path: p})
	}

	if len(c.SearchFields) == 0 {
		return bad("there is nothing to search: %s has no texts", c.view.FullName())
	}

	return c, nil
}

// Name is the name of the projection, and of the view with the rows: the type's plural, as an SQL identifier.
func (c *List) Name() string { return strings.ReplaceAll(c.Type.Plural, "-", "_") }

// AllRowsView is the name of the view with the rows of all tenants. Without tenants, it is Name.
func (c *List) AllRowsView() string {
	if c.Type.Tenanted {
		return "all_" + c.Name()
	}

	return c.Name()
}

// HasField reports whether streams have a field with that JSON name.
func (c *List) HasField(name string) bool { return c.view.Fields().ByJSONName(name) != nil }

// Columns returns the columns that the SQL view has for the fields, as in a SELECT.
func (c *List) Columns() []string {
	var out []string
	for _, f := range c.Fields {
		out = append(out, f.columns()...)
	}

	return out
}

func (c *List) field(name string) (Field, error) {
	p, err := find(c.view, name)
	if err != nil {
		return Field{}, err
	}

	d := p.last()
	k, ok := kindOf(d)
	switch {
	case !ok:
		return Field{},
			fmt.Errorf("it cannot be filtered or sorted by the field %q: that must be a string, number, bool, enum, "+
				"google.protobuf.Timestamp or cqrsflow.type.v1.Money. "+
				"Of another message, name a field, as in \"lines.sku\"", name)
	case !p.single() && k != Text && k != Enum && k != Integer:
		return Field{}, fmt.Errorf(
			"it cannot be filtered by the field %q: the values of a repeated field must be strings, enums or "+
				"integers", name)
	}

	var column []string
	for _, f := range p {
		column = append(column, strings.ToLower(string(f.Name())))
	}

	return Field{
		Name:     p.name(),
		Kind:     k,
		Schema:   d,
		Column:   strings.Join(column, "_"),
		Repeated: !p.single(),
		path:     p,
	}, nil
}
