package jsonschema

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

// ownEncodings are the interfaces of the types that choose their JSON form themselves.
var ownEncodings = []reflect.Type{
	reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
	reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

func hasOwnEncoding(typ reflect.Type) bool {
	return slices.ContainsFunc(ownEncodings, reflect.PointerTo(typ).Implements)
}

// checkTags returns an error for a field without a name in its tag. Such a field would be read from "AMOUNT" and
// published as "Amount", and the rules of the property "amount" apply to neither. It also refuses a time.Duration,
// which would be nanoseconds whatever the unit of its number is.
func checkTags(typ reflect.Type, visited map[reflect.Type]bool) error {
	if typ == reflect.TypeFor[time.Duration]() {
		return errors.New("a time.Duration would be taken for nanoseconds; use an integer, and convert it")
	}
	if visited[typ] || hasOwnEncoding(typ) {
		return nil
	}

	visited[typ] = true
	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return checkTags(typ.Elem(), visited)
	case reflect.Struct:
		return checkFieldTags(typ, visited)
	default:
		return nil
	}
}

func checkFieldTags(typ reflect.Type, visited map[reflect.Type]bool) error {
	for field := range typ.Fields() {
		inner := field.Type
		if inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}

		tag := field.Tag.Get("json")
		isEmbedded := field.Anonymous && inner.Kind() == reflect.Struct
		if tag == "-" || (!field.IsExported() && !isEmbedded) {
			continue
		}

		if name, _, _ := strings.Cut(tag, ","); name == "" && !isEmbedded {
			return fmt.Errorf("the field %s of %v has no name in a json tag; give it the exact name of its property",
				field.Name, typ)
		}
		if err := checkTags(inner, visited); err != nil {
			return fmt.Errorf("in %s: %w", field.Name, err)
		}
	}

	return nil
}

// In the following functions, a nil type means that only the schema tells whether the application uses a value.

func withoutPointers(typ reflect.Type) reflect.Type {
	for typ != nil && typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}

	return typ
}

// holdsNoNumber reports whether a type is a plain string or bool.
func holdsNoNumber(typ reflect.Type) bool {
	if typ == nil || typ == reflect.TypeFor[json.Number]() || hasOwnEncoding(typ) {
		return false
	}

	return typ.Kind() == reflect.String || typ.Kind() == reflect.Bool
}

// elementType returns the type of the elements of a slice, an array or a map, unless they can be anything.
func elementType(typ reflect.Type) reflect.Type {
	containers := []reflect.Kind{reflect.Slice, reflect.Array, reflect.Map}
	if typ == nil || !slices.Contains(containers, typ.Kind()) || hasOwnEncoding(typ) {
		return nil
	}
	if typ.Elem().Kind() == reflect.Interface || typ.Elem() == reflect.TypeFor[json.RawMessage]() {
		return nil
	}

	return typ.Elem()
}

// fieldTypes returns the types of the fields of a struct by their names in JSON. enclosing lists the structs that embed
// the struct.
func fieldTypes(typ reflect.Type, enclosing []reflect.Type) map[string]reflect.Type {
	if typ == nil || typ.Kind() != reflect.Struct || hasOwnEncoding(typ) || slices.Contains(enclosing, typ) {
		return nil
	}

	all, own := map[string]reflect.Type{}, map[string]reflect.Type{}
	for field := range typ.Fields() {
		tag := field.Tag.Get("json")
		name, _, _ := strings.Cut(tag, ",")
		switch {
		case name == "" && field.Anonymous:
			maps.Copy(all, fieldTypes(withoutPointers(field.Type), append(enclosing, typ)))
		case name != "" && tag != "-":
			own[name] = field.Type
		}
	}

	maps.Copy(all, own)
	return all
}

// memberType returns the type into which a member of an object is decoded. Decoding ignores the case of a name.
func memberType(typ reflect.Type, name string) reflect.Type {
	fields := fieldTypes(typ, nil)
	if fields[name] != nil {
		return fields[name]
	}

	for _, other := range slices.Sorted(maps.Keys(fields)) {
		if strings.EqualFold(other, name) {
			return fields[other]
		}
	}

	return elementType(typ)
}
