package strictjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// foreignOptions are the rules of encoding/json, without those that silently replace or discard a value.
var foreignOptions = jsonv2.JoinOptions(
	json.DefaultOptionsV1(),
	jsonv2.MatchCaseInsensitiveNames(false),
	jsontext.AllowDuplicateNames(false),
	json.UnmarshalArrayFromAnyLength(false),
)

// DecodeForeign decodes a document whose format belongs to somebody else into target, which must be a pointer. Like
// json.Unmarshal, it ignores unknown members. It differs where json.Unmarshal would return a wrong value:
//
//   - A name in a field's tag matches only that exact name. A field without such a name matches in any case.
//   - It rejects two members with the same name or for the same field, invalid Unicode, an array whose length differs
//     from that of a Go array, and a number whose integer part a floating-point type would round.
//
// Unlike json.Unmarshal, it accepts a whole number such as 3.0 or 3e2 for an integer type, as JSON Schema does.
func DecodeForeign(data []byte, target any) error { return normalizer{}.decode(data, target) }

// DecodeComplete is like [DecodeForeign] for a document that no schema has checked, so the Go type is its schema:
//
//   - A field needs a member, unless it is a pointer, or its tag has omitempty or omitzero.
//   - Only such a field, and a type that can be nil, accepts null.
//   - An integer type rejects a number with decimal places such as 300.00, which is an amount in a larger unit.
func DecodeComplete(data []byte, target any) error {
	return normalizer{isComplete: true}.decode(data, target)
}

func (n normalizer) decode(data []byte, target any) error {
	var normalized bytes.Buffer
	n.in = jsontext.NewDecoder(bytes.NewBuffer(data))
	n.out = jsontext.NewEncoder(&normalized)
	if err := n.copyValue(reflect.TypeOf(target)); err != nil {
		return err
	}
	if _, err := n.in.ReadToken(); !errors.Is(err, io.EOF) {
		return ErrTrailingData
	}

	return jsonv2.Unmarshal(normalized.Bytes(), target, foreignOptions)
}

// normalizer copies a document, and gives each member the exact name of its field. Both the decoder and the encoder
// reject duplicate names and invalid Unicode.
type normalizer struct {
	in  *jsontext.Decoder
	out *jsontext.Encoder
	// isComplete selects the rules of DecodeComplete.
	isComplete bool
}

// copyValue copies the next value, which will be decoded into a type. typ is nil for an unknown member.
func (n normalizer) copyValue(typ reflect.Type) error {
	for typ != nil && typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}

	decodesItself := typ != nil && reflect.PointerTo(typ).Implements(reflect.TypeFor[json.Unmarshaler]())
	kind := n.in.PeekKind()
	if typ != nil && !decodesItself && (kind == '{' || kind == '[') {
		return n.copyContainer(typ)
	}

	value, err := n.in.ReadValue()
	if err != nil {
		return err
	}
	if typ != nil && !decodesItself && isRounded(value, typ) {
		return fmt.Errorf("the number at %q is too large for %v, which would round it; use an integer type or "+
			"json.Number", n.in.StackPointer(), typ)
	}
	if typ != nil && !decodesItself && isInteger(typ) {
		if n.isComplete && value.Kind() == '0' && HasDecimalPlaces(string(value)) {
			return fmt.Errorf("the number at %q has decimal places, but %v is an integer; check its unit, or use "+
				"json.Number", n.in.StackPointer(), typ)
		}

		value = asInteger(value)
	}

	return n.out.WriteValue(value)
}

// copyContainer copies an object or an array.
func (n normalizer) copyContainer(typ reflect.Type) error {
	isObject := n.in.PeekKind() == '{'
	if err := n.copyToken(); err != nil {
		return err
	}

	var given []string // the names of the members of a struct
	for n.in.PeekKind() != '}' && n.in.PeekKind() != ']' {
		inner := field{typ: elementOf(typ)}
		if isObject {
			token, err := n.in.ReadToken()
			if err != nil {
				return err
			}

			name := token.String()
			if typ.Kind() == reflect.Struct {
				inner = fieldFor(typ, name)
				name = cmp.Or(inner.name, name)
				given = append(given, name)
			}
			if err := n.out.WriteToken(jsontext.String(name)); err != nil {
				return fmt.Errorf("the member %q is the second one for the field %s; put the exact name into the "+
					"field's json tag: %w", n.in.StackPointer(), name, err)
			}
		}

		isNull := n.in.PeekKind() == 'n'
		if err := n.copyValue(inner.typ); err != nil {
			return err
		}
		if n.isComplete && isNull && !inner.acceptsNull() {
			return fmt.Errorf("the value at %q is null; %s", n.in.StackPointer(), howToBeOptional)
		}
	}

	if err := n.copyToken(); err != nil {
		return err
	}
	if n.isComplete && isObject && typ.Kind() == reflect.Struct {
		return n.checkRequired(typ, given)
	}

	return nil
}

const howToBeOptional = "if it is optional, use a pointer, or add omitempty to the field's json tag"

// checkRequired returns an error if the object that has just ended lacks a member that a struct requires.
func (n normalizer) checkRequired(typ reflect.Type, given []string) error {
	for _, f := range fieldsOf(typ) {
		if !f.isOptional && !slices.Contains(given, f.name) {
			return fmt.Errorf("the member %q is missing; %s", n.in.StackPointer().AppendToken(f.name), howToBeOptional)
		}
	}

	return nil
}

func (n normalizer) copyToken() error {
	token, err := n.in.ReadToken()
	if err != nil {
		return err
	}

	return n.out.WriteToken(token)
}

// elementOf returns the type of the values in a container, or nil.
func elementOf(container reflect.Type) reflect.Type {
	switch container.Kind() {
	case reflect.Map, reflect.Slice, reflect.Array:
		return container.Elem()
	case reflect.Interface:
		return container
	default:
		return nil
	}
}

// isRounded reports whether a value is a number beyond the range in which a type can hold every integer. A number with
// an exponent is meant as an approximation. A string can be a number, too, because of the tag option "string".
func isRounded(value jsontext.Value, typ reflect.Type) bool {
	text := string(value)
	var limit float64
	switch typ.Kind() {
	case reflect.Float32:
		limit = 1 << 24
		text = strings.Trim(text, `"`)
	case reflect.Float64:
		limit = 1 << 53
		text = strings.Trim(text, `"`)
	case reflect.Interface:
		limit = 1 << 53
	default:
		return false
	}

	number, err := strconv.ParseFloat(text, 64)
	return err == nil && math.Abs(number) >= limit && !strings.ContainsAny(text, "eE")
}

func isInteger(typ reflect.Type) bool {
	zero := reflect.Zero(typ)
	return zero.CanInt() || zero.CanUint()
}

// HasDecimalPlaces reports whether a JSON number is written like the amount 300.00. That excludes 300.0 and 3.25e2,
// which is how many libraries write a whole number of a floating-point type.
func HasDecimalPlaces(number string) bool {
	_, fraction, _ := strings.Cut(number, ".")
	return len(fraction) > 1 && !strings.ContainsAny(fraction, "eE")
}

// shortNumber matches the numbers for which exact arithmetic is cheap.
var shortNumber = regexp.MustCompile(`^-?\d{1,100}(\.\d{1,100})?([eE][+-]?\d{1,3})?$`)

// asInteger returns a whole number without its fraction and its exponent, and any other value unchanged.
func asInteger(value jsontext.Value) jsontext.Value {
	if !bytes.ContainsAny(value, ".eE") || !shortNumber.Match(value) {
		return value
	}

	number, ok := new(big.Rat).SetString(string(value))
	if !ok || !number.IsInt() {
		return value
	}

	return jsontext.Value(number.Num().String())
}

// EncodeForeign is like json.Marshal, but returns an error where json.Marshal would replace invalid UTF-8, or write two
// members with the same name. The error can quote the value.
func EncodeForeign(value any) ([]byte, error) {
	strict := jsonv2.JoinOptions(foreignOptions, jsontext.AllowInvalidUTF8(false))
	if err := jsonv2.MarshalWrite(io.Discard, value, strict); err != nil {
		return nil, err
	}

	// The library's own output differs for types of the standard library, such as json.Number.
	return json.Marshal(value)
}
