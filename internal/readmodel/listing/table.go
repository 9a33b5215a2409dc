package listing

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// Table describes the rows of a table (package consumers/table), which are messages with a key. Each field has a
// column, and can be filtered and sorted. It is immutable.
type Table struct {
	Name          string
	SchemaVersion int
	// Row describes a row.
	Row      protoreflect.MessageDescriptor
	Tenanted bool
	// Fields are the columns of Row, except for its personal fields.
	Fields []Field
	// Key, Indexed and Alphabetical are the Fields that TableOptions names.
	Key, Indexed, Alphabetical []Field
	// Relations contains, for each relation, the field with the ID of its user.
	Relations map[string]Field
	// DefaultSort is the name of the field that comes before the key in the default order. It may be empty.
	DefaultSort string
}

// TableOptions declare a table. Fields are named as in Options.
type TableOptions struct {
	Name                       string
	SchemaVersion              int
	Row                        protoreflect.MessageDescriptor
	Tenanted                   bool
	Key, Indexed, Alphabetical []string
	Relations                  map[string]string
	DefaultSort                string
	// AlwaysSet names the fields that every row has, although the schema lets them be unset.
	AlwaysSet []string
}

// tableName is short enough for the names of all views, and makes a valid path.
var tableName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,31}$`)

var relationName = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

// NewTable checks the options. Errors wrap event.ErrConfig.
func NewTable(options TableOptions) (*Table, error) {
	t := &Table{
		Name: options.Name, SchemaVersion: options.SchemaVersion, Row: options.Row, Tenanted: options.Tenanted,
		DefaultSort: options.DefaultSort, Relations: map[string]Field{},
	}
	if err := t.apply(options); err != nil {
		return nil, fmt.Errorf("%w: the table %q: %w", event.ErrConfig, t.Name, err)
	}

	return t, nil
}

func (t *Table) apply(options TableOptions) (err error) {
	if !tableName.MatchString(t.Name) || strings.HasPrefix(t.Name, "all_") {
		return errors.New("its name must have at most 32 lower case letters, digits and underscores, and must not " +
			"begin with all_")
	}

	if err := t.addFields(); err != nil {
		return err
	}

	for i, field := range t.Fields {
		t.Fields[i].isAlwaysSet = slices.Contains(options.AlwaysSet, field.Name)
	}

	if t.Alphabetical, err = markAlphabetical(t.Row, t.Fields, options.Alphabetical); err != nil {
		return err
	}
	if err := t.addKey(options.Key); err != nil {
		return err
	}

	for _, name := range options.Indexed {
		field, err := t.find(name)
		if err != nil {
			return err
		}

		t.Indexed = append(t.Indexed, *field)
	}

	return t.addRelations(options.Relations)
}

// maxColumnBytes leaves room for the prefix of OrderColumn, because PostgreSQL truncates names of more than 63 bytes.
const maxColumnBytes = 54

func (t *Table) addFields() error {
	reserved := []string{"tenant", "tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"}
	for _, field := range ColumnsOf(t.Row) {
		if slices.ContainsFunc(field.path, personal.Is) { // A table never gets their values.
			continue
		}

		field.inTable = true
		if slices.Contains(reserved, field.Column) {
			field.Column = "row_" + field.Column
		}

		if len(field.Column) > maxColumnBytes {
			return fmt.Errorf("the column %s has more than %d characters", field.Column, maxColumnBytes)
		}
		if slices.ContainsFunc(t.Fields, func(other Field) bool { return other.Column == field.Column }) {
			return columnTakenError(field, field.Column)
		}

		t.Fields = append(t.Fields, field)
	}

	return nil
}

func (t *Table) addKey(names []string) error {
	if len(names) == 0 {
		return errors.New("it has no key: name the fields that identify a row with table.Key")
	}

	for _, name := range names {
		field, err := t.find(name)
		if err != nil {
			return err
		}

		isExact := slices.Contains([]Kind{Text, Enum, Bool, Integer, Date, Time}, field.Kind)
		switch {
		case field.isKey:
			return fmt.Errorf("its key has the field %q twice", name)
		case !isExact || field.Repeated || len(field.path) > 1:
			return fmt.Errorf("the field %q cannot be in its key: it must be a string, an integer, a bool, an enum, a "+
				"time or a date, and be neither repeated nor nested", name)
		}

		field.isKey = true
		t.Key = append(t.Key, *field)
	}

	return nil
}

func (t *Table) addRelations(fields map[string]string) error {
	for _, relation := range slices.Sorted(maps.Keys(fields)) {
		field, err := t.find(fields[relation])
		if err != nil {
			return err
		}
		if !relationName.MatchString(relation) {
			return fmt.Errorf("the name of the relation %q must be lower case letters, digits and underscores",
				relation)
		}
		if field.Kind != Text || field.Repeated {
			return fmt.Errorf("the relation %q needs a string with the ID of a user, which %q is not",
				relation, field.Name)
		}

		t.Relations[relation] = *field
	}

	return nil
}

// find returns the element of Fields that is named as in TableOptions.
func (t *Table) find(name string) (*Field, error) {
	i, err := findField(t.Row, t.Fields, name)
	if err != nil {
		return nil, err
	}
	if i < 0 || t.Fields[i].Kind == Other {
		return nil, fmt.Errorf("the field %q cannot be used: it is personal data, or its values cannot be compared",
			name)
	}

	return &t.Fields[i], nil
}

// Path returns the path of the table's endpoint.
func (t *Table) Path() string { return "/v1/" + strings.ReplaceAll(t.Name, "_", "-") }

// Action returns the action that policies must permit to read the table.
func (t *Table) Action() string { return t.Name + ".read" }

// EncodedView returns the name of the SQL view from which the API reads. It has the rows of all tenants, with their
// messages, the sort keys of Alphabetical fields, the schema version, and the Layout.
func (t *Table) EncodedView() string { return "all_" + t.Name + "_encoded" }

// The further columns of the EncodedView. No field can have these names.
const (
	MessageColumn       = `"encoded row"`
	SchemaVersionColumn = `"schema version"`
	LayoutColumn        = `"row layout"`
)

// LayoutSQL returns an array with the name, the number and the type of each field. Rows of another release can be read
// if their layout contains this one.
func (t *Table) LayoutSQL() string {
	var elements []string
	for _, field := range t.Fields {
		element := field.Column
		for _, step := range field.path {
			element += fmt.Sprint(" ", step.Number())
		}

		elements = append(elements, fmt.Sprintf("'%s %s %s'", element, field.Schema.Kind(), field.ColumnType()))
	}

	slices.Sort(elements)
	return "ARRAY[" + strings.Join(elements, ", ") + "]"
}

// Sorts returns the names of the fields by which the rows can be sorted.
func (t *Table) Sorts() (names []string) {
	for _, field := range t.Fields {
		if !field.IsJSON() {
			names = append(names, field.Name)
		}
	}

	return names
}

// SortTerm is an SQL expression by which the rows of a table are sorted. It is never NULL.
type SortTerm struct{ Expression, Type string }

// Order returns the terms that sort the rows by the field with a name, if there is one, and then by the key.
func (t *Table) Order(name string) (terms []SortTerm) {
	isNamed := func(field Field) bool { return field.Name == name }
	fields := slices.DeleteFunc(slices.Clone(t.Key), isNamed)
	if i := slices.IndexFunc(t.Fields, isNamed); i >= 0 {
		fields = slices.Insert(fields, 0, t.Fields[i])
	}

	for _, field := range fields {
		terms = append(terms, field.sortTerms()...)
	}

	return terms
}

// sortTerms puts NULL first, as lists do.
func (f Field) sortTerms() []SortTerm {
	expression, cast := f.SortSQL()
	switch {
	case f.isKey && (f.Alphabetical || f.Kind == Enum): // Two keys can have the same place in these orders.
		return []SortTerm{{expression, cast}, {f.QuotedColumn(), "text"}}
	case !f.IsNullable():
		return []SortTerm{{expression, cast}}
	}

	anyValue := "'0'"
	if f.Kind == Time || f.Kind == Date {
		anyValue = "'epoch'"
	}

	return []SortTerm{
		{f.QuotedColumn() + " IS NOT NULL", "boolean"},
		{"coalesce(" + expression + ", " + anyValue + ")", cast},
	}
}

// ColumnType returns the SQL type of a table's column.
func (f Field) ColumnType() string {
	if f.IsJSON() {
		return "jsonb"
	}

	switch f.Kind {
	case Integer:
		if kind := f.Schema.Kind(); kind == protoreflect.Uint64Kind || kind == protoreflect.Fixed64Kind {
			return "numeric"
		}

		return "bigint"
	case Bool:
		return "boolean"
	case Float:
		return "double precision"
	case Money, Decimal:
		return "numeric"
	case Time:
		return "timestamptz"
	case Date:
		return "date"
	default:
		return "text"
	}
}

// tableSQL is SQL for a field of a table.
func (f Field) tableSQL() (expression, cast string) {
	switch {
	case f.Kind == Enum:
		return f.NumberSQL(f.QuotedColumn()), "bigint"
	case f.IsTruncated():
		return Prefix(f.QuotedColumn()), "text"
	default:
		return f.QuotedColumn(), f.ColumnType()
	}
}
