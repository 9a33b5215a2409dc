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
	var u Unique
	var names []string
	in := state
	for name := range strings.SplitSeq(field, ".") {
		var f protoreflect.FieldDescriptor
		if in != nil {
			f = in.Fields().ByName(protoreflect.Name(name))
			if f == nil {
				f = in.Fields().ByJSONName(name)
			}
		}

		if f == nil || f.IsMap() {
			return u, fmt.Errorf("%s has no field %q outside of maps", state.FullName(), field)
		}

		u.path = append(u.path, f)
		names = append(names, f.JSONName())
		in = f.Message()
	}

	if kind := u.path[len(u.path)-1].Kind(); !slices.Contains(uniqueKinds, kind) {
		return u, fmt.Errorf("the field %q has the type %s, but must be a string or an integer", field, kind)
	}

	u.Field = strings.Join(names, ".")
	return u, nil
}

// Claim is a value that a stream has in a unique field, in the form in which it is compared.
type Claim struct{ Field, Value string }

// Claims returns the unique values in a state. An empty string and 0 claim nothing.
func (t *Type) Claims(state any) map[Claim]bool {
	if len(t.Unique) == 0 {
		return nil
	}

	claims := map[Claim]bool{}
	for i := range t.Unique {
		t.Unique[i].collect(protoreflect.ValueOfMessage(state.(proto.Message).ProtoReflect()), t.Unique[i].path, claims)
	}

	return claims
}

func (u *Unique) collect(v protoreflect.Value, path []protoreflect.FieldDescriptor, into map[Claim]bool) {
	if len(path) == 0 {
		text, isText := v.Interface().(string)
		if !isText {
			text = strings.TrimPrefix(v.String(), "0") // no other number begins with it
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

// Duplicate returns the rejection for a value that another stream has. It does not name that stream, which the caller
// may not know of.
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

// Caseless returns the form in which IgnoreCase compares a text: without case, compatibility forms, and invisible or
// control characters. Local stores have hashes of this form, so a change also needs a new checksum in Type.unite.
func Caseless(text string) string {
	visible := strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || unicode.In(r, Invisible...) {
			return -1
		}

		return r
	}, text)
	return norm.NFKC.String(cases.Fold().String(norm.NFKC.String(visible)))
}
