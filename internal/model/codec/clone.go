package codec

import (
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Clone returns the same deep copy as proto.Clone, but is faster if m has a field that is a large map of scalars.
// proto.Clone allocates each key and value of a map separately, and a partition's only writer copies a state for every
// command that changes the state.
func Clone(m proto.Message) proto.Message {
	mapFields := scalarMapFields(reflect.TypeOf(m))
	if len(mapFields) == 0 || !m.ProtoReflect().IsValid() {
		return proto.Clone(m)
	}

	// Other goroutines may read m, so the maps are removed from a copy.
	withoutMaps := shallowCopy(m.ProtoReflect())
	for _, index := range mapFields {
		structField(withoutMaps, index).SetZero()
	}

	clone := proto.Clone(withoutMaps)
	for _, index := range mapFields {
		if entries := structField(m, index); entries.Len() > 0 { // proto.Clone also turns an empty map into nil
			structField(clone, index).Set(cloneMap(entries))
		}
	}

	return clone
}

// scalarMapFieldsCache maps the Go type of a message to the result of scalarMapFields.
var scalarMapFieldsCache sync.Map

// scalarMapFields returns the indexes of a generated struct's exported maps whose values are neither messages nor
// bytes. Such values can be copied by assignment.
func scalarMapFields(message reflect.Type) []int {
	if known, ok := scalarMapFieldsCache.Load(message); ok {
		return known.([]int)
	}
	if message.Kind() != reflect.Pointer || message.Elem().Kind() != reflect.Struct {
		return nil
	}

	var indexes []int
	for i := range message.Elem().NumField() {
		field := message.Elem().Field(i)
		isMap := field.Type.Kind() == reflect.Map && field.Tag.Get("protobuf_key") != ""
		if !isMap || !field.IsExported() {
			continue
		}

		if kind := field.Type.Elem().Kind(); kind != reflect.Pointer && kind != reflect.Slice {
			indexes = append(indexes, i)
		}
	}

	scalarMapFieldsCache.Store(message, indexes)
	return indexes
}

// shallowCopy returns a message that shares its lists, maps and nested messages with m.
func shallowCopy(m protoreflect.Message) proto.Message {
	out := m.New()
	for field, value := range m.Range {
		out.Set(field, value)
	}

	out.SetUnknown(m.GetUnknown())
	return out.Interface()
}

func structField(m proto.Message, index int) reflect.Value {
	return reflect.ValueOf(m).Elem().Field(index)
}

// cloneMap copies a map without an allocation for each entry.
func cloneMap(entries reflect.Value) reflect.Value {
	clone := reflect.MakeMapWithSize(entries.Type(), entries.Len())
	key := reflect.New(entries.Type().Key()).Elem()
	value := reflect.New(entries.Type().Elem()).Elem()
	for iterator := entries.MapRange(); iterator.Next(); {
		key.SetIterKey(iterator)
		value.SetIterValue(iterator)
		clone.SetMapIndex(key, value)
	}

	return clone
}
