package httpapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/readoptions"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

// filterParam is a query parameter that filters a list by a field.
type filterParam struct {
	field    listing.Field
	name     string
	operator readoptions.Operator
	negated  bool
}

// filtersOf returns the parameters that filter by some fields. All fields of a table have parameters, so a name may be
// taken, and that parameter is then left out.
func filtersOf(fields []listing.Field) (filters []filterParam) {
	isTaken := map[string]bool{"sort": true, "limit": true, "cursor": true}
	for _, field := range fields {
		for _, filter := range filterParams(field) {
			if !isTaken[filter.name] {
				filter.field = field
				filters = append(filters, filter)
			}

			isTaken[filter.name] = true
		}
	}

	return filters
}

// filterParams returns the parameters that filter by a field. The suffixes .not and .all look like the names of nested
// fields. They cannot collide with such a name, because a filterable field never contains other filterable fields.
func filterParams(field listing.Field) []filterParam {
	var out []filterParam
	for _, param := range field.Params() {
		switch param.Compare {
		case ">=":
			out = append(out, filterParam{name: param.Name, operator: readoptions.OpAtLeast})
		case "<=":
			out = append(out, filterParam{name: param.Name, operator: readoptions.OpAtMost})
		default:
			out = append(out, filterParam{name: param.Name, operator: readoptions.OpIn})
			out = append(out, filterParam{name: param.Name + ".not", operator: readoptions.OpIn, negated: true})
		}
	}

	if field.Repeated {
		out = append(out, filterParam{name: field.Name + ".all", operator: readoptions.OpAllOf})
	}

	return out
}

// takesSeveralValues reports whether the parameter may be repeated.
func (f filterParam) takesSeveralValues() bool {
	return f.operator == readoptions.OpIn || f.operator == readoptions.OpAllOf
}

// readConditions reads the parameters that filter a list or a table.
func readConditions(filters []filterParam, params *api.Params) []readstore.Condition {
	var conditions []readstore.Condition
	for _, filter := range filters {
		if !params.Has(filter.name) {
			continue
		}

		condition, err := filter.condition(params.Values[filter.name])
		if err != nil {
			params.Fail(filter.name, err.Error())
			return nil
		}

		conditions = append(conditions, condition)
	}

	return conditions
}

// condition converts the values of the parameter into a condition on the field. Its errors explain mistakes that are
// common in query strings.
func (f filterParam) condition(values []string) (readstore.Condition, error) {
	field := f.field
	hasComma := slices.ContainsFunc(values, func(value string) bool { return strings.Contains(value, ",") })
	if hasComma && field.Kind != listing.Text && f.takesSeveralValues() {
		return readstore.Condition{}, fmt.Errorf(
			"it has a comma; for several values, repeat the parameter: %[1]s=…&%[1]s=…", f.name)
	}

	filter := readoptions.Filter{Field: field.Name, Operator: f.operator, Values: values, Negated: f.negated}
	condition, err := service.NewCondition(field, filter)
	if err != nil && field.Kind == listing.Time {
		return condition, fmt.Errorf("%w%s", err, api.PlusHint(values[0]))
	}

	return condition, err
}

// describe returns the parameter as the route accepts it and as the OpenAPI document describes it.
func (f filterParam) describe() api.Param {
	field := f.field
	var comparison string
	switch {
	case f.negated:
		comparison = "has none of these values. Repeat the parameter for each."
	case f.operator == readoptions.OpAllOf:
		comparison = "has all of these values. Repeat the parameter for each."
	case f.operator == readoptions.OpAtLeast:
		comparison = "is at least this value."
	case f.operator == readoptions.OpAtMost:
		comparison = "is at most this value."
	default:
		comparison = "has one of these values. Repeat the parameter for each."
	}

	out := api.TextParam(f.name, "Only items whose `"+field.Name+"` "+comparison)
	switch field.Kind {
	case listing.Enum:
		out = api.ChoiceParam(out.Name, out.Description, listing.EnumWords(field.Schema.Enum())...)
	case listing.Bool:
		out.Schema = huma.Schema{Type: huma.TypeBoolean}
	case listing.Integer:
		out.Schema = huma.Schema{Type: huma.TypeInteger, Format: "int64"}
	case listing.Float:
		out.Schema = huma.Schema{Type: huma.TypeNumber}
	case listing.Money:
		out.Description += " An amount, such as 11.77; currencies are not converted."
	case listing.Decimal:
		out.Description += " A number, such as -20.50."
	case listing.Date:
		out.Schema = huma.Schema{Type: huma.TypeString, Format: "date"}
	case listing.Time:
		out.Description += api.TimeFilterNote
	}

	if f.takesSeveralValues() {
		return out.Repeated()
	}

	return out
}
