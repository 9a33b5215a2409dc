package listing

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// plain matches JSON names that need no quoting in SQL or in a query string.
var plain = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_]*$`)

// path is a field of a message, or of a message in it: the fields on the way to it.
type path []protoreflect.FieldDescriptor

// find returns the path with a name such as "total" or "address.city". Its parts are named as in JSON or in the schema.
func find(m protoreflect.MessageDescriptor, name string) (path, error) {
	var p path
	for part := range strings.SplitSeq(name, ".") {
		if m == nil {
			return nil, fmt.Errorf("%s in %q has no fields", p.name(), name)
		}

		f := m.Fields().ByJSONName(part)
		if f == nil {
			f = m.Fields().ByName(protoreflect.Name(part))
		}
		if f == nil {
			return nil, fmt.Errorf("%s has no field %q; it has %s", m.FullName(), part, strings.Join(names(m), ", "))
		}
		if f.IsMap() || !plain.MatchString(f.JSONName()) {
			return nil, fmt.Errorf("the field %q cannot be used: it is a map, or its JSON name is not a word", name)
		}

		p, m = append(p, f), f.Message()
	}

	return p, nil
}

func names(m protoreflect.MessageDescriptor) []string {
	var out []string
	for i := range m.Fields().Len() {
		out = append(out, m.Fields().Get(i).JSONName())
	}

	slices.Sort(out)
	return out
}

func (p path) last() protoreflect.FieldDescriptor { return p[len(p)-1] }

// name returns the JSON names, with dots between them.
func (p path) name() string {
	parts := make([]string, len(p))
	for i, f := range p {
		parts[i] = f.JSONName()
	}

	return strings.Join(parts, ".")
}

// single reports whether a message has at most one value at the path.
func (p path) single() bool {
	return !slices.ContainsFunc(p, protoreflect.FieldDescriptor.IsList)
}
