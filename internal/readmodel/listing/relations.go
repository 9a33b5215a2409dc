package listing

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// RelationColumn returns the quoted name of a relation's column. Package decider has validated the name, but it may be
// a keyword of SQL, such as "user".
func RelationColumn(relation aggregates.Relation) string { return `"` + relation.Name + `"` }

// RelationIndex returns the definition of the index that finds the rows of a user in a relation.
func (l *List) RelationIndex(relation aggregates.Relation) string {
	if relation.Many {
		return "states USING gin (" + RelationColumn(relation) + ") WITH (fastupdate = off)"
	}

	return l.LookupIndex(RelationColumn(relation))
}

// DescribeRelation returns a text that changes when a relation gets another name or type, or when its function reads
// other fields of the state. Rows that were written for another description would give access to the wrong users.
//
// Functions cannot be compared, so the text contains the function's result for a state in which each string field holds
// its own name. A change that this state does not reveal, such as a new condition, goes unnoticed.
func (l *List) DescribeRelation(relation aggregates.Relation) (text string) {
	text = fmt.Sprintf("relation %s many=%t", relation.Name, relation.Many)

	// The state is not realistic, so the function may panic. The name and the type must suffice then.
	defer func() { _ = recover() }()

	state := l.Type.Initial()
	fillWithNames(state.(proto.Message).ProtoReflect(), "", probeDepth)
	users := relation.Users("id", state)
	slices.Sort(users)
	return fmt.Sprintf("%s %q", text, users)
}

// probeDepth is how many levels of nested messages DescribeRelation fills. A limit is needed for recursive messages.
const probeDepth = 3

// fillWithNames sets each string field of a message to the field's path. Repeated fields and maps get one element.
func fillWithNames(message protoreflect.Message, prefix string, depth int) {
	if depth == 0 {
		return
	}

	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		path := prefix + string(field.Name())
		fill := func(field protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
			if field.Kind() == protoreflect.StringKind {
				return protoreflect.ValueOfString(path)
			}
			if field.Message() != nil {
				fillWithNames(empty.Message(), path+".", depth-1)
			}

			return empty
		}

		switch {
		case field.IsMap():
			entries := message.Mutable(field).Map()
			key := fill(field.MapKey(), field.MapKey().Default())
			entries.Set(key.MapKey(), fill(field.MapValue(), entries.NewValue()))
		case field.IsList():
			elements := message.Mutable(field).List()
			elements.Append(fill(field, elements.NewElement()))
		default:
			message.Set(field, fill(field, message.NewField(field)))
		}
	}
}
