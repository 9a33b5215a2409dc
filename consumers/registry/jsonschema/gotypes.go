package jsonschema

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// ownEncodings are the interfaces of the types that choose their JSON form themselves.
var ownEncodings = []reflect.Type{
	reflect.TypeFor[json.Marshaler](), reflect.TypeFor[json.Unmarshaler](),
	reflect.TypeFor[encoding.TextMarshaler](), reflect.TypeFor[encoding.TextUnmarshaler](),
}

// checkTags returns an error for a field without a name in its tag. Such a field would be read from "AMOUNT" and
// published as "Amount", and the rules of the property "amount" apply to neither.
func checkTags(typ reflect.Type, visited map[reflect.Type]bool) error {
	if visited[typ] || slices.ContainsFunc(ownEncodings, reflect.PointerTo(typ).Implements) {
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
			return err
		}
	}

	return nil
}
