package strictjson

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// field is a field of a struct, as JSON sees it.
type field struct {
	name string
	typ  reflect.Type
	// isNamedByTag is false if name is the field's name in Go.
	isNamedByTag bool
	// isOptional is true for a pointer, a field of an embedded pointer, and a field with omitempty or omitzero.
	isOptional bool
}

// acceptsNull reports whether null is more than a hidden zero for the field. Go writes null for an empty slice or map.
func (f field) acceptsNull() bool {
	if f.typ == nil || f.isOptional {
		return true
	}

	return slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface}, f.typ.Kind())
}

// fieldsByType caches the results of findFields.
var fieldsByType sync.Map

// fieldFor returns the field of a struct that receives a member, or the zero value.
func fieldFor(typ reflect.Type, member string) field {
	var inOtherCase field
	for _, f := range fieldsOf(typ) {
		if f.name == member {
			return f
		}
		if inOtherCase.typ == nil && !f.isNamedByTag && strings.EqualFold(f.name, member) {
			inOtherCase = f
		}
	}

	return inOtherCase
}

// fieldsOf returns the fields of a struct, followed by those of its embedded structs that they do not hide.
func fieldsOf(typ reflect.Type) []field {
	cached, ok := fieldsByType.Load(typ)
	if !ok {
		cached, _ = fieldsByType.LoadOrStore(typ, findFields(typ))
	}

	return cached.([]field)
}

func findFields(typ reflect.Type) []field {
	var fields []field
	structs := []reflect.Type{typ}
	isBehindPointer := map[reflect.Type]bool{}
	for i := 0; i < len(structs); i++ {
		for f := range structs[i].Fields() {
			tag := f.Tag.Get("json")
			options := strings.Split(tag, ",")
			name, options := options[0], options[1:]
			inner := f.Type
			isPointer := inner.Kind() == reflect.Pointer
			if isPointer {
				inner = inner.Elem()
			}

			found := field{
				name:         cmp.Or(name, f.Name),
				typ:          f.Type,
				isNamedByTag: name != "",
				isOptional: isPointer || isBehindPointer[structs[i]] ||
					slices.Contains(options, "omitempty") || slices.Contains(options, "omitzero"),
			}
			isHidden := slices.ContainsFunc(fields, func(outer field) bool { return outer.name == found.name })
			isEmbedded := f.Anonymous && inner.Kind() == reflect.Struct
			switch {
			case isEmbedded && name == "":
				if !slices.Contains(structs, inner) {
					structs = append(structs, inner)
					isBehindPointer[inner] = found.isOptional
				}
			case tag != "-" && !isHidden && (isEmbedded || f.IsExported()):
				fields = append(fields, found)
			}
		}
	}

	return fields
}
