package codec

import (
	"bytes"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// FindNUL returns an error for the first text in m that contains the character NUL, which PostgreSQL cannot store, or
// nil. data is m in either encoding, and spares nearly all messages the search. The error quotes no value.
func FindNUL(data []byte, m proto.Message) []event.FieldError {
	if bytes.IndexByte(data, 0) < 0 && !bytes.Contains(data, []byte(`\u0000`)) {
		return nil
	}

	path, found := nulInMessage(m.ProtoReflect())
	if !found {
		return nil
	}

	return []event.FieldError{{Field: strings.TrimPrefix(path, "."), Message: "must not contain the character NUL"}}
}

func nulInMessage(m protoreflect.Message) (path string, found bool) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); m.Has(field) {
			if path, found := nulInValue(m.Get(field)); found {
				return "." + field.JSONName() + path, true
			}
		}
	}

	return "", false
}

func nulInValue(value protoreflect.Value) (path string, found bool) {
	switch v := value.Interface().(type) {
	case string:
		return "", strings.IndexByte(v, 0) >= 0
	case protoreflect.Message:
		return nulInMessage(v)
	case protoreflect.List:
		for i := range v.Len() {
			if path, found := nulInValue(v.Get(i)); found {
				return fmt.Sprintf("[%d]%s", i, path), true
			}
		}
	case protoreflect.Map:
		v.Range(func(key protoreflect.MapKey, element protoreflect.Value) bool {
			if path, found = nulInValue(key.Value()); !found {
				path, found = nulInValue(element)
			}

			return !found
		})
		return hiddenKey + path, found
	}

	return "", false
}
