package codec

import "google.golang.org/protobuf/proto"

// Name returns the wire name of a message's type. It is the full protobuf name, such as "order.v1.OrderPlaced".
func Name(m proto.Message) string { return string(m.ProtoReflect().Descriptor().FullName()) }

// NameOf returns the wire name of a generated type, such as *orderv1.OrderPlaced. It panics for the interface
// proto.Message, because an interface has no wire name.
func NameOf[M proto.Message]() string {
	var m M
	if any(m) == nil {
		panic("schemas: a function for messages needs a concrete type, such as *orderv1.OrderPlaced, not proto.Message")
	}

	return Name(m)
}
