package aggregates

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
)

const (
	// Owner is the name of the relation that decider.OwnedByID declares.
	Owner = "owner"
	// MaxRelations limits the relations of an aggregate type. The policies for a query are evaluated for each
	// combination of the relations that they test, so each further relation doubles that work.
	MaxRelations = 8
)

// Relation is a named relation between a stream and users (see decider.Relation).
type Relation struct {
	Name string
	// Many reports whether the relation can have several users.
	Many bool
	// ByID reports whether the users depend only on the stream's ID, so that no event changes them.
	ByID bool
	// Users returns the IDs of the users in a new slice. No ID is empty, but an ID may be invalid or repeated.
	Users func(id event.StreamID, state any) []string
}

// Members maps the names of relations to the IDs of their users.
type Members map[string][]string

// Relation returns the relation with the given name.
func (t *Type) Relation(name string) (Relation, bool) {
	i := slices.IndexFunc(t.Relations, func(r Relation) bool { return r.Name == name })
	if i < 0 {
		return Relation{}, false
	}

	return t.Relations[i], true
}

// MembersOf returns the users in the relations of a stream that has the given state. It calls functions of the
// application, which may panic.
func (t *Type) MembersOf(id event.StreamID, state any) Members {
	if len(t.Relations) == 0 {
		return nil
	}

	members := make(Members, len(t.Relations))
	for _, relation := range t.Relations {
		members[relation.Name] = relation.Users(id, state)
	}

	return members
}

// Assigned returns the users that a command's body puts into relations (see decider.Assigns). The result contains only
// the relations that the command assigns.
func (t *Type) Assigned(body any) Members {
	if t.Funcs.Assigned == nil {
		return nil
	}

	return t.Funcs.Assigned(body)
}
