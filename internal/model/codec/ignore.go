package codec

import (
	"fmt"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// member is a field of a message type, or a value of an enum type.
type member struct {
	typ    protoreflect.FullName
	number int32
}

// ignored has each member that IgnoreFields has named as a key. It belongs to the process, as the schemas do.
var ignored sync.Map

func isIgnored(typ protoreflect.Descriptor, number int32) bool {
	_, ok := ignored.Load(member{typ.FullName(), number})
	return ok
}

// IgnoreFields makes the whole process treat fields and enum values as if its schemas reserved their numbers. Each name
// is a type and a number, such as "order.v1.Refunded:3". A name has no effect if the schema declares that number. The
// function is safe for concurrent use.
func IgnoreFields(names []string) error {
	for _, name := range names {
		typ, digits, _ := strings.Cut(name, ":")
		number, err := strconv.ParseInt(digits, 10, 32)
		if err != nil {
			return fmt.Errorf("%q is not a type and a number, such as order.v1.Refunded:3", name)
		}

		found, _ := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(typ))
		switch found.(type) {
		case protoreflect.MessageDescriptor, protoreflect.EnumDescriptor:
			ignored.Store(member{found.FullName(), int32(number)}, true)
		default:
			return fmt.Errorf("this release has no message or enum %q", typ)
		}
	}

	return nil
}
