// Package readoptions contains the values behind the options and the errors of package query, for the packages that
// lie below it.
package readoptions

import (
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/hidden"
)

// Option is the content of a query.Option. The zero value changes nothing.
type Option struct {
	// Name is the name of the function that has created the option, or FilterName.
	Name         string
	IsRepeatable bool
	Set          func(*Options) error
}

// FilterName is the name of all filters.
const FilterName = "Filter"

// Options is the combined result of several options. Each field belongs to the function of package query with the same
// name, and has its zero value if that option was not given.
type Options struct {
	// Names lists the options that were given, such as "Sort". Every filter has the name "Filter".
	Names []string

	After        []event.Position
	AtVersion    event.Version
	RecordedAt   time.Time
	EffectiveAt  time.Time
	AfterVersion event.Version
	Filters      []Filter
	Search       string
	Sort         string
	Facets       []string
	PageSize     int
	Params       map[string]string
}

// Combine applies query.Option values in order. If an option is invalid, the error wraps event.ErrInvalid.
func Combine[O hidden.Holder[Option]](options ...O) (Options, error) {
	var combined Options
	for _, public := range options {
		option := hidden.Get[Option](public)
		if option.Set == nil {
			continue
		}

		if !option.IsRepeatable && slices.Contains(combined.Names, option.Name) {
			return Options{}, fmt.Errorf("%w: query.%s may be given only once", event.ErrInvalid, option.Name)
		}

		combined.Names = append(combined.Names, option.Name)
		if err := option.Set(&combined); err != nil {
			return Options{}, err
		}
	}

	return combined, nil
}

// Filter selects the rows of a list by one field.
type Filter struct {
	// Field is the JSON name of the field.
	Field string
	// Operator is the comparison between the field and Values.
	Operator Operator
	// Values are the operands, formatted as text.
	Values []string
	// Negated reports whether the filter selects the rows that do not match the comparison.
	Negated bool
}

// Operator is the comparison that a [Filter] makes.
type Operator int

// The operators of filters. Each operator belongs to the function of package query with the same name, and query.Equal
// uses OpIn.
const (
	OpIn Operator = iota + 1
	OpAllOf
	OpAtLeast
	OpAtMost
	OpEarlierThan
)
