package aggregates

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// Unique is a unique constraint: a field of a state in which no two streams of a tenant may have the same value.
type Unique struct {
	// Field is its path in JSON, such as "contact.email".
	Field      string
	IgnoreCase bool
	path       []protoreflect.FieldDescriptor
}

var uniqueKinds = []protoreflect.Kind{
	protoreflect.StringKind, protoreflect.Int32Kind, protoreflect.Int64Kind,
	protoreflect.Uint32Kind, protoreflect.Uint64Kind,
}

// NewUnique finds a field by its path, in the names of the schema or of JSON. Any part of the path may be repeated.
func NewUnique(state protoreflect.MessageDescriptor, field string) (Unique, error) {
	var unique Unique
	var names []string
	parent := state
	for name := range strings.SplitSeq(field, ".") {
		var f protoreflect.FieldDescriptor
		if parent != nil {
			f = parent.Fields().ByName(protoreflect.Name(name))
			if f == nil {
				f = parent.Fields().ByJSONName(name)
			}
		}

		if f == nil || f.IsMap() {
			return unique, fmt.Errorf("%s has no field %q outside of maps", state.FullName(), field)
		}

		unique.path = append(unique.path, f)
		names = append(names, f.JSONName())
		parent = f.Message()
	}

	if kind := unique.path[len(unique.path)-1].Kind(); !slices.Contains(uniqueKinds, kind) {
		return unique, fmt.Errorf("the field %q has the type %s, but must be a string or an integer", field, kind)
	}

	unique.Field = strings.Join(names, ".")
	return unique, nil
}

// Claim is a value that a stream has in a unique field, in the form in which it is compared.
type Claim struct{ Field, Value string }

// Claims returns the values of the unique fields in a state. It omits empty strings and zeros.
func (t *Type) Claims(state any) map[Claim]bool {
	if len(t.Unique) == 0 {
		return nil
	}

	root := protoreflect.ValueOfMessage(state.(proto.Message).ProtoReflect())
	claims := map[Claim]bool{}
	for i := range t.Unique {
		unique := &t.Unique[i]
		unique.collect(root, unique.path, claims)
	}

	return claims
}

// collect follows path from v, and adds the values at its end to into.
func (u *Unique) collect(v protoreflect.Value, path []protoreflect.FieldDescriptor, into map[Claim]bool) {
	if len(path) == 0 {
		text, isText := v.Interface().(string)
		if !isText {
			text = strings.TrimPrefix(v.String(), "0") // turns 0 into ""; no other number begins with a zero
		} else if u.IgnoreCase {
			text = Caseless(text)
		}

		if text != "" {
			into[Claim{u.Field, text}] = true
		}

		return
	}

	v = v.Message().Get(path[0])
	if !path[0].IsList() {
		u.collect(v, path[1:], into)
		return
	}

	for i := range v.List().Len() {
		u.collect(v.List().Get(i), path[1:], into)
	}
}

// Duplicate returns the rejection for a value that another stream already has. The rejection does not name that stream,
// because the caller may not be allowed to see it.
func (t *Type) Duplicate(c Claim) *event.Rejection {
	return &event.Rejection{
		Code: CodeNotUnique, Message: "another " + t.Name + " has the same " + c.Field,
		Fields: []event.FieldError{{Field: c.Field, Message: "must be unique"}},
	}
}

// Invisible are the characters that IgnoreCase ignores, besides control characters.
var Invisible = []*unicode.RangeTable{
	unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point,
	{R16: []unicode.Range16{{Lo: 0x2800, Hi: 0x2800, Stride: 1}}}, // the blank Braille pattern
}

// Caseless returns the form in which IgnoreCase compares text: case-folded, NFKC-normalized, and without invisible or
// control characters. Local stores contain hashes of this form, so a change here also requires a new checksum in
// Type.mergeMembers.
func Caseless(text string) string {
	visible := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.In(r, Invisible...) {
			return -1
		}

		return r
	}, text)
	return norm.NFKC.String(cases.Fold().String(norm.NFKC.String(visible)))
}
