package avro

import (
	"encoding"
	"encoding/json"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"time"
	"unicode/utf8"

	"github.com/twmb/avro"
)

// valueError says why a value cannot be published. It does not quote the value.
type valueError string

func (e valueError) Error() string { return string(e) }

// checkValues makes the library call checkValue for each value that it encodes.
var checkValues = avro.CustomType{Encode: func(value any, schema *avro.SchemaNode) (any, error) {
	if err := checkValue(reflect.ValueOf(value), schema); err != nil {
		return nil, err
	}

	return nil, avro.ErrSkipCustomType
}}

// checkValue returns an error for a value that the library would publish although it changes, or although the schema
// does not permit it.
func checkValue(value reflect.Value, schema *avro.SchemaNode) error {
	switch {
	case !value.IsValid():
		return nil
	case isWrapper(schema.Name):
		return checkOneBranch(value)
	case value.Type() == reflect.TypeFor[time.Duration]() && !isTimeOfDay(schema.LogicalType):
		return errDuration
	case schema.Props[opaqueKey] != nil && !isBytes(value.Type()):
		return valueError("bytes of a type that Avro does not define need a []byte")
	case schema.Type == "string":
		return checkString(value, schema.LogicalType == "uuid")
	case schema.Type == "map":
		return checkKeys(value)
	case schema.Type == "float", schema.Type == "double":
		return checkFloat(value, schema.Type == "float")
	case schema.LogicalType == "time-millis":
		return checkTimeOfDay(value, time.Millisecond)
	case schema.LogicalType == "time-micros":
		return checkTimeOfDay(value, time.Microsecond)
	default:
		return nil
	}
}

func checkOneBranch(choice reflect.Value) error {
	branches := 0
	switch choice.Kind() {
	case reflect.Map:
		branches = choice.Len()
	case reflect.Struct:
		for _, branch := range choice.Fields() {
			if branch.Kind() == reflect.Pointer && !branch.IsNil() {
				branches++
			}
		}
	}

	if branches != 1 {
		return valueError("exactly one branch of the union must be set")
	}

	return nil
}

var uuidPattern = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

func checkString(value reflect.Value, isUUID bool) error {
	content, isText := textOf(value)
	switch {
	case !isText:
		return nil
	case !utf8.Valid(content):
		return valueError("the string is not valid UTF-8")
	case isUUID && !uuidPattern.Match(content):
		return valueError("the string is not a UUID")
	default:
		return nil
	}
}

// textOf returns the text that the library encodes for a string, for bytes, and for a type with MarshalText.
func textOf(value reflect.Value) (content []byte, isText bool) {
	addressable := reflect.New(value.Type()) // The method can have a pointer receiver.
	addressable.Elem().Set(value)
	if marshaler, ok := addressable.Interface().(encoding.TextMarshaler); ok {
		content, err := marshaler.MarshalText()
		return content, err == nil
	}

	switch {
	case value.Kind() == reflect.String:
		return []byte(value.String()), true
	case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return value.Bytes(), true
	default:
		return nil, false
	}
}

func checkKeys(value reflect.Value) error {
	if value.Kind() != reflect.Map {
		return nil
	}

	for _, key := range value.MapKeys() {
		if !utf8.ValidString(key.String()) {
			return valueError("a key of the map is not valid UTF-8")
		}
	}

	return nil
}

// checkFloat permits the rounding of a fraction, which is the nature of these types, but not of a number's whole part.
func checkFloat(value reflect.Value, isSingle bool) error {
	const precision = 256 // in bits, which is more than any of the Go types has
	exact := new(big.Float).SetPrec(precision)
	switch {
	case value.CanInt():
		exact.SetInt64(value.Int())
	case value.CanUint():
		exact.SetUint64(value.Uint())
	case value.CanFloat() && !math.IsNaN(value.Float()):
		exact.SetFloat64(value.Float())
	case value.Type() == reflect.TypeFor[json.Number]():
		if _, ok := exact.SetString(value.String()); !ok {
			return nil // The library rejects it.
		}
	}

	rounded, accuracy := exact.Float64()
	limit := float64(1 << 53)
	if isSingle {
		_, accuracy = exact.Float32()
		limit = 1 << 24
	}
	if accuracy != big.Exact && math.Abs(rounded) >= limit {
		return valueError("the number is too large for its floating-point type, which would round it")
	}

	return nil
}

func checkTimeOfDay(value reflect.Value, unit time.Duration) error {
	const day = 24 * time.Hour
	if value.Type() == reflect.TypeFor[time.Duration]() {
		unit = time.Nanosecond
	}

	limit := int64(day / unit)
	isNegative := value.CanInt() && value.Int() < 0
	isTooLate := (value.CanInt() && value.Int() >= limit) || (value.CanUint() && value.Uint() >= uint64(limit))
	if isNegative || isTooLate {
		return valueError("a time of day must be at least 0 and less than 24 hours")
	}

	return nil
}
