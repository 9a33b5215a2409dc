package pages

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// maxColumns is how many fields of a state fit side by side.
const maxColumns = 6

// columns returns the fields that the aggregate's list shows: filterable fields first, then other scalar fields, then
// updatedAt. They follow from the schema, so all pages and filters have the same columns. The items decide only for a
// list whose schema declares no fields.
func (a *aggregate) columns(items []map[string]json.RawMessage) (columns []string) {
	list := a.catalog.resolve(a.catalog.schemas[a.Name+".List"])
	isScalar := withoutCommonFields(a.catalog.declaredFields(a.catalog.resolve(list.Properties["items"]).Items))
	if len(isScalar) == 0 {
		isScalar = withoutCommonFields(presentFields(items))
	}

	add := func(name string) {
		if isScalar[name] {
			columns = append(columns, name)
			delete(isScalar, name)
		}
	}
	for _, f := range a.Filters {
		add(f.Name)
		if stem, ok := strings.CutSuffix(f.Name, "From"); ok { // placedFrom filters by placedAt
			add(stem + "At")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(isScalar)) {
		add(name)
	}

	return append(columns[:min(len(columns), maxColumns)], "updatedAt")
}

// withoutCommonFields removes the fields that the items of all lists have.
func withoutCommonFields(fields map[string]bool) map[string]bool {
	for _, name := range []string{"id", "version", "createdAt", "updatedAt"} {
		delete(fields, name)
	}

	return fields
}

// declaredFields reports for each field of an object's schema whether it fits into a cell.
func (c *catalog) declaredFields(ref *schema) map[string]bool {
	object := c.resolve(ref)
	isScalar := map[string]bool{}
	for _, part := range object.AllOf {
		maps.Copy(isScalar, c.declaredFields(part))
	}

	for name, property := range object.Properties {
		field := c.resolve(property)
		isMoney := field.Properties["amount"] != nil && field.Properties["currency"] != nil
		isDateOrDecimal := strings.HasSuffix(property.Ref, "google.type.Date") ||
			strings.HasSuffix(property.Ref, "google.type.Decimal")
		isScalar[name] = isMoney || isDateOrDecimal ||
			slices.Contains([]string{"string", "integer", "number", "boolean"}, field.Type)
	}

	return isScalar
}

// presentFields is like declaredFields for the fields that some items have.
func presentFields(items []map[string]json.RawMessage) map[string]bool {
	isScalar := map[string]bool{}
	for _, item := range items {
		for name, value := range item {
			_, isMoney := amountOf(value)
			isScalar[name] = isMoney || (len(value) > 0 && value[0] != '{' && value[0] != '[')
		}
	}

	return isScalar
}
