package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// errorPosition matches the line and the column in an error of package protojson. Both count from 1.
var errorPosition = regexp.MustCompile(`\(line (\d+):(\d+)\)`)

// withFieldPath adds the path of the field to an error of package protojson. For a value of the wrong type, such as a
// text in place of an object, that package reports only a position, and the sender may no longer have the body. The
// path consists of names from the schema and of indexes, so it contains no value.
func withFieldPath(err error, data []byte, message protoreflect.MessageDescriptor) error {
	position := errorPosition.FindStringSubmatch(err.Error())
	if position == nil || !json.Valid(data) {
		return err
	}

	line, _ := strconv.Atoi(position[1])   // the pattern has matched digits
	column, _ := strconv.Atoi(position[2]) // as above
	line, column = min(line, len(data)), min(column, len(data))
	path := pathAt(gjson.ParseBytes(data), message, offsetOf(data, line, column), MaxCommandDepth)
	if path == "" {
		return err
	}

	return fmt.Errorf("in %s: %w", path, withoutProtoPrefix(err))
}

// offsetOf returns the offset of the byte at a line and a column, which counts characters.
func offsetOf(data []byte, line, column int) (offset int) {
	for range line - 1 {
		offset += bytes.IndexByte(data[offset:], '\n') + 1
	}

	for range column - 1 {
		_, size := utf8.DecodeRune(data[offset:])
		offset += size
	}

	return offset
}

// pathAt returns the path of the innermost declared field whose value contains an offset, or "" if there is none.
func pathAt(object gjson.Result, message protoreflect.MessageDescriptor, offset, levels int) string {
	if levels == 0 || message == nil || !object.IsObject() || message.ParentFile().Package() == "google.protobuf" {
		return ""
	}

	key, value := memberAt(object, offset)
	field := fieldNamed(message, key.Str)
	if field == nil {
		return ""
	}

	path := field.JSONName()
	isMap := field.IsMap() && value.IsObject()
	isList := field.IsList() && value.IsArray()
	if isMap || isList {
		key, value = memberAt(value, offset)
	}

	switch {
	case !value.Exists():
		return path
	case isMap:
		path += hiddenKey
		field = field.MapValue()
	case isList:
		path += fmt.Sprintf("[%d]", key.Int())
	}

	return strings.TrimSuffix(path+"."+pathAt(value, field.Message(), offset, levels-1), ".")
}

// memberAt returns the key or the index, and the value, of the member of an object or an array whose value contains an
// offset. Both are zero if there is none.
func memberAt(container gjson.Result, offset int) (key, value gjson.Result) {
	container.ForEach(func(k, v gjson.Result) bool {
		if v.Index <= offset && offset < v.Index+len(v.Raw) {
			key, value = k, v
		}

		return !value.Exists()
	})
	return key, value
}

// fieldNamed returns the field that a member of a JSON object sets, or nil.
func fieldNamed(message protoreflect.MessageDescriptor, member string) protoreflect.FieldDescriptor {
	if field := message.Fields().ByJSONName(member); field != nil {
		return field
	}

	return message.Fields().ByTextName(member)
}
