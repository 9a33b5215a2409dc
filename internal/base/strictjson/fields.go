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
}

// fieldsByType caches the results of fieldsOf.
var fieldsByType sync.Map

// fieldFor returns the field of a struct that receives a member, or the zero value.
func fieldFor(typ reflect.Type, member string) field {
	cached, ok := fieldsByType.Load(typ)
	if !ok {
		cached, _ = fieldsByType.LoadOrStore(typ, fieldsOf(typ))
	}

	var inOtherCase field
	for _, f := range cached.([]field) {
		if f.name == member {
			return f
		}
		if inOtherCase.typ == nil && !f.isNamedByTag && strings.EqualFold(f.name, member) {
			inOtherCase = f
		}
	}

	return inOtherCase
}

// fieldsOf returns the fields of a struct, followed by those of its embedded structs.
func fieldsOf(typ reflect.Type) []field {
	var fields []field
	structs := []reflect.Type{typ}
	for i := 0; i < len(structs); i++ {
		for f := range structs[i].Fields() {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			inner := f.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}

			isEmbedded := f.Anonymous && inner.Kind() == reflect.Struct
			switch {
			case isEmbedded && name == "":
				if !slices.Contains(structs, inner) {
					structs = append(structs, inner)
				}
			case isEmbedded || f.IsExported():
				fields = append(fields, field{name: cmp.Or(name, f.Name), typ: f.Type, isNamedByTag: name != ""})
			}
		}
	}

	return fields
}
