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
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// Unique is a unique constraint: a field of a state in which no two streams of a tenant may have the same value. In
// a keyed boundary, it applies only among the streams with the same partition key.
type Unique struct {
	// Field is the field's path in JSON, such as "contact.email".
	Field string
	// IgnoreCase compares strings in the form that Caseless returns.
	IgnoreCase bool
	// path contains the descriptor of each element of Field.
	path []protoreflect.FieldDescriptor
}

// uniqueKinds are the types that a unique field can have.
var uniqueKinds = []protoreflect.Kind{
	protoreflect.StringKind, protoreflect.Int32Kind, protoreflect.Int64Kind,
	protoreflect.Uint32Kind, protoreflect.Uint64Kind,
}

// NewUnique returns the constraint for a field of a state. The field argument is a path such as "contact.email", with
// protobuf names or JSON names. Any element of the path may be a repeated field.
func NewUnique(state protoreflect.MessageDescriptor, field string) (Unique, error) {
	var unique Unique
	var names []string
	parent := state
	for name := range strings.SplitSeq(field, ".") {
		var descriptor protoreflect.FieldDescriptor
		if parent != nil {
			descriptor = parent.Fields().ByName(protoreflect.Name(name))
			if descriptor == nil {
				descriptor = parent.Fields().ByJSONName(name)
			}
		}

		if descriptor == nil || descriptor.IsMap() {
			return unique, fmt.Errorf("%s has no field %q outside of maps", state.FullName(), field)
		}

		unique.path = append(unique.path, descriptor)
		names = append(names, descriptor.JSONName())
		parent = descriptor.Message()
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

// collect follows the path, starting at the given value, and adds the values at the end of the path to claims.
func (u *Unique) collect(value protoreflect.Value, path []protoreflect.FieldDescriptor, claims map[Claim]bool) {
	if len(path) == 0 {
		text, isText := value.Interface().(string)
		if !isText {
			text = strings.TrimPrefix(value.String(), "0") // turns 0 into ""; no other number begins with a zero
		} else if u.IgnoreCase {
			text = Caseless(text)
		}

		if text != "" {
			claims[Claim{u.Field, text}] = true
		}

		return
	}

	value = value.Message().Get(path[0])
	if !path[0].IsList() {
		u.collect(value, path[1:], claims)
		return
	}

	for i := range value.List().Len() {
		u.collect(value.List().Get(i), path[1:], claims)
	}
}

// Duplicate returns the rejection for a value that another stream already has. The rejection does not name that stream,
// because the caller may not be allowed to see it.
func (t *Type) Duplicate(c Claim) *event.Rejection {
	return &event.Rejection{
		Code: wire.CodeNotUnique, Message: "another " + t.Name + " has the same " + c.Field,
		Fields: []event.FieldError{{Field: c.Field, Message: "must be unique"}},
	}
}

// Invisible contains the characters that Unique.IgnoreCase ignores, besides control characters.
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
