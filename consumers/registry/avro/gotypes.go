package avro

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// typeCheck finds the mistakes in a Go type that would fail for every value, or would silently change a value.
type typeCheck struct{ visited map[typePair]bool }

type typePair struct {
	schema *node
	goType reflect.Type
}

func checkGoType(schema *node, goType reflect.Type) error {
	return typeCheck{visited: map[typePair]bool{}}.check(schema, goType)
}

func (c typeCheck) check(schema *node, goType reflect.Type) error {
	goType = withoutPointers(goType)
	pair := typePair{schema: schema, goType: goType}
	if c.visited[pair] {
		return nil
	}

	c.visited[pair] = true
	isContainer := slices.Contains([]reflect.Kind{reflect.Slice, reflect.Array, reflect.Map}, goType.Kind())
	switch {
	case schema.isChoice():
		return c.checkChoice(schema, goType)
	case schema.kind == "union":
		for _, branch := range schema.branches {
			if err := c.check(branch, goType); err != nil {
				return err
			}
		}

		return nil
	case schema.kind == "record":
		return c.checkRecord(schema, goType)
	case schema.element != nil && isContainer:
		return c.check(schema.element, goType.Elem())
	default:
		return checkPrecision(schema, goType)
	}
}

func (c typeCheck) checkRecord(record *node, goType reflect.Type) error {
	for _, f := range record.fields {
		var fieldType reflect.Type
		switch goType.Kind() {
		case reflect.Struct:
			fieldType = findField(goType, f.name, nil)
		case reflect.Map:
			fieldType = goType.Elem()
		default:
			return nil
		}

		if fieldType == nil {
			return fmt.Errorf("the Go type %v has a missing field %s; check its avro tags", goType, f.name)
		}
		if err := c.check(f.typ, fieldType); err != nil {
			return fmt.Errorf("the field %s: %w", f.name, err)
		}
	}

	return nil
}

func (c typeCheck) checkChoice(union *node, goType reflect.Type) error {
	if goType.Kind() == reflect.Interface || goType == reflect.TypeFor[map[string]any]() {
		return nil
	}

	for _, branch := range union.branches {
		if branch.kind == "null" {
			continue
		}

		fieldType := findField(goType, union.tagOf(branch), nil)
		if fieldType == nil || fieldType.Kind() != reflect.Pointer {
			return fmt.Errorf("the Go type %v cannot tell the branches of a union apart; use a struct with a pointer "+
				"for each branch, including one with the tag `avro:%q`", goType, union.tagOf(branch))
		}
		if err := c.check(branch, fieldType); err != nil {
			return err
		}
	}

	return nil
}

// checkPrecision returns an error if a floating-point type has fewer digits than a type of the schema.
func checkPrecision(schema *node, goType reflect.Type) error {
	if schema.kind == "double" && goType.Kind() == reflect.Float32 {
		return fmt.Errorf("the Go type %v would round a double; use float64", goType)
	}

	exactDigits, isFloat := map[reflect.Kind]int{reflect.Float32: 6, reflect.Float64: 15}[goType.Kind()]
	if !isFloat || !strings.HasSuffix(schema.logicalType(), "decimal") {
		return nil
	}
	if digits, err := strconv.Atoi(text(schema.attributes, "precision")); err != nil || digits > exactDigits {
		return fmt.Errorf("the Go type %v would round a decimal with more than %d digits; use *big.Rat or string",
			goType, exactDigits)
	}

	return nil
}

// findField returns the type of the field of a struct that has a name in Avro, or nil. enclosing lists the structs that
// embed the struct.
func findField(goType reflect.Type, name string, enclosing []reflect.Type) reflect.Type {
	if goType.Kind() != reflect.Struct || slices.Contains(enclosing, goType) {
		return nil
	}

	var untagged, promoted reflect.Type
	for f := range goType.Fields() {
		tag := strings.Split(f.Tag.Get("avro"), ",")
		inner := withoutPointers(f.Type)
		isEmbedded := f.Anonymous && inner.Kind() == reflect.Struct
		switch {
		case !f.IsExported() && !isEmbedded:
		case tag[0] == name:
			return f.Type
		case tag[0] != "":
		case isEmbedded || slices.Contains(tag, "inline"):
			promoted = cmp.Or(promoted, findField(inner, name, append(enclosing, goType)))
		case f.Name == name:
			untagged = f.Type
		}
	}

	return cmp.Or(untagged, promoted)
}

func withoutPointers(goType reflect.Type) reflect.Type {
	for goType.Kind() == reflect.Pointer {
		goType = goType.Elem()
	}

	return goType
}
