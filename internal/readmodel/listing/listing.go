package listing

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// CreatedAt and UpdatedAt are the JSON names of the times at which the first and the latest event of a stream were
// recorded. Every list can be sorted by these times, unless the view has a field of the same name.
const (
	CreatedAt = "createdAt"
	UpdatedAt = "updatedAt"
)

// List defines how the streams of an aggregate type are listed and searched. It is immutable.
type List struct {
	// Type is the aggregate type whose streams are listed.
	Type *aggregates.Type
	// Version is the application's version of the list, from 1 to maxVersion.
	Version int
	// Fields are the fields by which the list can be filtered and sorted.
	Fields []Field
	// SearchFields are the text fields that are searched, the most important first. If there are none, the list cannot
	// be searched.
	SearchFields []SearchField
	// Deadlines are the fields of Options.Deadlines, in the same order. They belong to the state, not to its view.
	Deadlines []Field
	// Alphabetical are the Fields of Options.Alphabetical, sorted by name. Each has a column in the table.
	Alphabetical []Field
	// Stored are the times and amounts of the view, which have columns in the table, even if they are not in Fields.
	Stored []Field
	// Public is copied from Options.
	Public bool
	// columns are those of Fields.
	columns []column
	// equalRanks is true if no search field was named, so that all text fields have the same rank.
	equalRanks bool
	// view describes the message that callers see instead of the state (decider.View).
	view protoreflect.MessageDescriptor
}

// Options select the fields of a list. A field is named as in JSON or in the schema, with dots for the fields of nested
// messages: "dueAt", "address.city".
type Options struct {
	// List are the fields to filter and sort by: texts, numbers, bools, enums, times, dates and money. Repeated
	// texts, enums and integers can be filtered by, too.
	List []string
	// Alphabetical are the texts of List that are sorted as in a dictionary.
	Alphabetical []string
	// Search are the text fields to search, the most important first. They may be repeated: "title", "notes.text". Nil
	// disables search, and an empty slice selects all text fields.
	Search []string
	// Deadlines are the times in the state at which commands are due.
	Deadlines []string
	// Public declares that the list is meant for callers without a login.
	Public bool
	// PublicFields are the fields with personal data that these callers may see.
	PublicFields []string
	// Version is the argument of cqrsflow.ListVersion. Nil means 1.
	Version *int
}

var (
	// reservedParams are the parameters that every list has.
	reservedParams = []string{"q", "sort", "limit", "cursor", "facets", "id", "version"}
	// standardColumns are the columns that the SQL view of every list has.
	standardColumns = []string{
		"id", "version", "state", "created_at", "updated_at", "words", "bytes", "tenant", "schema_version",
	}
)

// New returns the list of an aggregate type. Errors wrap event.ErrConfig.
func New(typ *aggregates.Type, options Options) (*List, error) {
	list := &List{Type: typ, Version: 1, Public: options.Public, view: typ.Viewed().ProtoReflect().Descriptor()}
	if options.Version != nil {
		list.Version = *options.Version
	}

	if list.Version < 1 || list.Version > maxVersion {
		return nil, fmt.Errorf("%w: the list of %s: ListVersion is %d; it must be from 1 to %d",
			event.ErrConfig, typ.Plural, list.Version, maxVersion)
	}

	list.addStored()
	if err := list.addFields(options.List); err != nil {
		return nil, fmt.Errorf("%w: the list of %s: %w", event.ErrConfig, typ.Plural, err)
	}

	var err error
	if list.Alphabetical, err = markAlphabetical(list.view, list.Fields, options.Alphabetical); err != nil {
		return nil, fmt.Errorf("%w: the list of %s: %w", event.ErrConfig, typ.Plural, err)
	}

	if err := list.addSearchFields(options.Search); err != nil {
		return nil, fmt.Errorf("%w: the list of %s: %w", event.ErrConfig, typ.Plural, err)
	}

	if err := list.addDeadlines(options.Deadlines); err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	if err := list.checkPublicFields(options.PublicFields); err != nil {
		return nil, fmt.Errorf("%w: the public list of %s: %w", event.ErrConfig, typ.Plural, err)
	}

	return list, nil
}

// addFields adds the fields of Options.List, and gives each field a unique column name.
func (l *List) addFields(names []string) error {
	paramOwners := map[string]string{} // for each parameter, a description of what already uses its name
	for _, name := range reservedParams {
		paramOwners[name] = "every list"
	}

	for _, name := range names {
		field, err := l.newField(name)
		if err != nil {
			return err
		}

		field.IgnoreCase = field.Kind == Text && slices.ContainsFunc(l.Type.Unique, func(u aggregates.Unique) bool {
			return u.IgnoreCase && u.Field == field.Name
		})
		for _, param := range field.Params() {
			if owner, taken := paramOwners[param.Name]; taken {
				return fmt.Errorf("the field %q would add a parameter %q, which %s already has",
					name, param.Name, owner)
			}

			paramOwners[param.Name] = "the field " + field.Name
		}

		if err := l.checkStored(field); err != nil {
			return err
		}
		if err := l.addColumns(field); err != nil {
			return err
		}

		l.Fields = append(l.Fields, field)
	}

	return nil
}

// addColumns adds the columns of a field. Their names do not depend on other fields, so that a change of Options.List
// renames no column. An amount of money and the field of its currency share a column.
func (l *List) addColumns(field Field) error {
	for _, added := range field.columns() {
		i := slices.IndexFunc(l.columns, func(c column) bool { return c.name == added.name })
		if i < 0 {
			l.columns = append(l.columns, added)
		} else if l.columns[i] != added {
			return columnTakenError(field, added.name)
		}
	}

	return nil
}

func columnTakenError(field Field, name string) error {
	return fmt.Errorf("the field %q needs the SQL column %s, which another field has; rename one of them",
		field.Name, name)
}

// addSearchFields adds the fields of Options.Search.
func (l *List) addSearchFields(names []string) error {
	if names == nil {
		return nil
	}

	if len(names) == 0 {
		l.SearchFields = allTextFields(l.view)
		l.equalRanks = true
	}

	for _, name := range names {
		fieldPath, err := findPath(l.view, name)
		if err != nil {
			return err
		}

		if fieldPath.last().Message() != nil {
			return fmt.Errorf("the field %q cannot be searched: it is not a text; name its parts, such as %q",
				name, name+".text")
		}

		if fieldPath.last().Kind() != protoreflect.StringKind {
			return fmt.Errorf("the field %q cannot be searched: it is not a text; List can filter by it", name)
		}

		l.SearchFields = append(l.SearchFields, SearchField{Name: fieldPath.name(), path: fieldPath})
	}

	if len(l.SearchFields) == 0 {
		return fmt.Errorf("there is nothing to search: %s has no texts", l.view.FullName())
	}

	return nil
}

// Name returns the name of the projection and of its SQL view: the type's plural, as an SQL identifier.
func (l *List) Name() string { return strings.ReplaceAll(l.Type.Plural, "-", "_") }

// AllRowsView returns the name of the SQL view with the rows of all tenants. Without tenants, it equals Name.
func (l *List) AllRowsView() string {
	if l.Type.Tenanted {
		return "all_" + l.Name()
	}

	return l.Name()
}

// View returns the descriptor of the message that callers see.
func (l *List) View() protoreflect.MessageDescriptor { return l.view }

// HasField reports whether the view of a stream has a field with the JSON name.
func (l *List) HasField(name string) bool { return l.view.Fields().ByJSONName(name) != nil }

// Field returns one of the Fields, which is named as in Options.
func (l *List) Field(name string) (Field, error) {
	i, err := findField(l.view, l.Fields, name)
	if err != nil {
		return Field{}, err
	}
	if i < 0 {
		return Field{}, fmt.Errorf("add %q to the cqrsflow.List of %s", name, l.Type.Plural)
	}

	return l.Fields[i], nil
}

// Columns returns the columns that the SQL view has in addition to its table, as in a SELECT.
func (l *List) Columns() []string {
	columns := []string{fmt.Sprintf("%d::bigint AS schema_version", l.SchemaVersion())}
	for _, c := range l.columns {
		if !slices.ContainsFunc(l.Stored, func(stored Field) bool { return stored.Column == c.name }) {
			columns = append(columns, c.expression+" AS "+c.name)
		}
	}

	return columns
}

// newField returns the Field with a name from Options.List.
func (l *List) newField(name string) (Field, error) {
	fieldPath, err := findPath(l.view, name)
	if err != nil {
		return Field{}, err
	}

	kind, ok := kindOf(fieldPath.last())
	if !ok {
		return Field{}, fmt.Errorf("it cannot be filtered or sorted by the field %q: the field must be a string, "+
			"number, bool, enum, google.protobuf.Timestamp, google.type.Date, google.type.Decimal or "+
			"cqrsflow.type.v1.Money. For another message, name one of its fields, as in \"lines.sku\"", name)
	}

	repeated := !fieldPath.isSingular()
	if repeated && kind != Text && kind != Enum && kind != Integer {
		return Field{}, fmt.Errorf("it cannot be filtered by the field %q: "+
			"the values of a repeated field must be strings, enums or integers", name)
	}

	return l.fieldAt(fieldPath), nil
}

// fieldAt returns the Field at a path. Its columns get the prefix "state_" if their names are reserved.
func (l *List) fieldAt(fieldPath path) Field {
	field := fieldPath.field()
	reserved := slices.Clone(standardColumns)
	for _, relation := range l.Type.Relations {
		reserved = append(reserved, relation.Name)
	}

	if field.Kind.isStored() {
		reserved = append(reserved, tableColumns...)
	}

	for slices.ContainsFunc(reserved, field.hasColumn) {
		field.Column = "state_" + field.Column
	}

	return field
}

// FacetNames returns the fields whose values can be counted. The values of the other kinds rarely repeat.
func (l *List) FacetNames() []string {
	var names []string
	for _, field := range l.Fields {
		if slices.Contains([]Kind{Text, Enum, Bool, Integer}, field.Kind) {
			names = append(names, field.Name)
		}
	}

	return names
}
