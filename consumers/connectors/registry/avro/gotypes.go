package avro

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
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
	if err := checkNull(schema, goType); err != nil {
		return err
	}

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
	case goType == reflect.TypeFor[time.Duration]() && schema.kind != "null" && !isTimeOfDay(schema.logicalType()):
		return errDuration
	case schema.isOpaque() && goType.Kind() != reflect.Interface && !isBytes(goType):
		return fmt.Errorf("the Go type %v would get the raw bytes of a type that Avro does not define, such as a "+
			"decimal of Kafka Connect without a logicalType; use []byte, and convert it", goType)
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

// checkNull returns an error if null would become the zero value of a Go type. The struct of a choice shows null by
// having no branch set.
func checkNull(schema *node, goType reflect.Type) error {
	isNull := func(branch *node) bool { return branch.kind == "null" }
	nillable := []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}
	if slices.ContainsFunc(schema.branches, isNull) && !schema.isChoice() && !slices.Contains(nillable, goType.Kind()) {
		return fmt.Errorf("the Go type %v cannot tell null from its zero value; use *%v", goType, goType)
	}

	return nil
}

// errDuration is for the types in which the library takes a time.Duration for nanoseconds, whatever their unit is.
const errDuration = valueError("a time.Duration needs the logical type time-millis or time-micros; " +
	"for any other unit, use an integer and convert it")

func isTimeOfDay(logicalType string) bool {
	return logicalType == "time-millis" || logicalType == "time-micros"
}

// isOpaque reports whether a type consists of bytes with an annotation that the library does not interpret.
func (n *node) isOpaque() bool {
	isAnnotated := text(n.attributes, "connect.name") != "" || text(n.attributes, "logicalType") != ""
	return (n.kind == "bytes" || n.kind == "fixed") && isAnnotated && n.logicalType() == ""
}

func isBytes(goType reflect.Type) bool {
	return (goType.Kind() == reflect.Slice || goType.Kind() == reflect.Array) && goType.Elem().Kind() == reflect.Uint8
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
