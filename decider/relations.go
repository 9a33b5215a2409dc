package decider

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Users is the ID of one user, or the IDs of several users. An empty ID stands for nobody.
type Users interface{ string | []string }

// Relation declares a named relation between a stream and users, such as the driver of a parcel or the editors of a
// document. The function f returns the user or the users in the relation, and must be pure.
//
//	decider.Relation("driver", (*parcelv1.State).GetDriver)
//	decider.Relation("editors", (*documentv1.State).GetEditors)
//
// Policies for commands and queries test a relation with resource.driver == principal, or with
// resource.editors.contains(principal). The aggregate's list has an indexed column for each relation. Raise
// cqrsflow.ListVersion when you add, remove or change a relation. The rebuild does not affect callers who may see all
// rows. Until it is complete, the queries of other callers are slower, and get 503 if their scope contains a new
// relation, if more than 1,000 rows match, or if a custom query would return a row to which they have lost access.
//
// A relation can have any number of users, but commands and row updates get slower with each, so use a role for more
// than a few hundred. Likewise, a user's queries get slower with each row that is related to the user. An invalid user
// ID, such as an e-mail address, matches no user and is omitted from the list's column, so validate IDs in your
// commands.
//
// If f panics, commands to the stream are denied, and the list dead-letters the stream, which only callers who may see
// all rows can then see. Fix the function, and raise cqrsflow.ListVersion.
//
// A name has up to 40 lower-case letters, digits and underscores, and must differ from the names of the [Attributes].
// The names of built-in attributes and columns, such as id, tenant, version and state, are reserved. An aggregate can
// have up to 8 relations. https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/policies.md#relations is the
// guide.
//
// If a policy names a group of actions, such as Action::"read", the relation is empty for the read models that do not
// have it.
func Relation[S proto.Message, U Users](name string, f func(state S) U) Option {
	return optionFunc(func(d *definition) {
		var state S
		if !d.requireStateType("Relation", state) || !d.requireFunc("Relation", f == nil) {
			return
		}

		d.addRelation(aggregates.Relation{
			Name:  name,
			Many:  isMany[U](),
			Users: func(_ event.StreamID, state any) []string { return userIDs(f(state.(S))) },
		})
	})
}

// OwnedByID declares the [Relation] "owner", with the user whose ID equals the stream ID. That user is the owner even
// before the stream exists.
func OwnedByID() Option {
	return optionFunc(func(d *definition) {
		d.addRelation(aggregates.Relation{
			Name:  aggregates.Owner,
			ByID:  true,
			Users: func(id event.StreamID, _ any) []string { return []string{string(id)} },
		})
	})
}

// Assigns declares that commands of type C put users into a [Relation]. The function f returns these users, and must be
// pure. Policies read the result from the context, so they can check the users before the stream exists:
//
//	when { context has customer && context.customer == principal }
//
// Assigns only informs policies. The command's events must still change the state.
func Assigns[C proto.Message, U Users](relation string, f func(command C) U) Option {
	return optionFunc(func(d *definition) {
		var command C
		kind := fmt.Sprintf("assignment of %q by", relation)
		if !d.register("Assigns", kind, command) || !d.requireFunc("Assigns", f == nil) {
			return
		}

		name := string(nameOf(command))
		if d.assignments[name] == nil {
			d.assignments[name] = map[string]assignment{}
		}

		d.assignments[name][relation] = assignment{
			many:  isMany[U](),
			users: func(command any) []string { return userIDs(f(command.(C))) },
		}
	})
}

// assignment is the definition of an Assigns option.
type assignment struct {
	many  bool
	users func(command any) []string
}

// isMany reports whether U holds several users.
func isMany[U Users]() bool {
	var users U
	_, isSlice := any(users).([]string)
	return isSlice
}

// userIDs returns the IDs that are not empty, in a new slice.
func userIDs[U Users](users U) []string {
	if id, isOne := any(users).(string); isOne {
		if id == "" {
			return nil
		}

		return []string{id}
	}

	return slices.DeleteFunc(slices.Clone(any(users).([]string)), func(id string) bool { return id == "" })
}

// relationName matches the names that are valid both as an attribute in Cedar and as a column in SQL.
var relationName = regexp.MustCompile(`^[a-z][a-z0-9_]{0,39}$`)

// reservedRelationNames are the built-in attributes of policies, and the standard columns of lists.
var reservedRelationNames = []string{
	"exists", "backdated", "command", "own",
	"id", "tenant", "version", "state", "created_at", "updated_at", "snapshot", "bytes", "words", "state_times",
}

// addRelation adds a relation, or replaces a relation of the same name from an earlier call of New or With.
func (d *definition) addRelation(relation aggregates.Relation) {
	key := "relation " + relation.Name
	switch {
	case !relationName.MatchString(relation.Name):
		d.addMistake("the name of the relation %q must be up to 40 lower-case letters, digits and underscores, "+
			"beginning with a letter", relation.Name)
	case slices.Contains(reservedRelationNames, relation.Name):
		d.addMistake("the relation %q needs another name: policies or lists already use this one", relation.Name)
	case d.registered[key]:
		d.addMistake("the %s is defined twice", key)
	}

	d.registered[key] = true
	d.relations[relation.Name] = relation
}

// checkRelations verifies the number of relations, and that each Assigns option fits a command and a relation.
func (d *definition) checkRelations() {
	if len(d.relations) > aggregates.MaxRelations {
		d.addMistake("it has %d relations; at most %d are allowed", len(d.relations), aggregates.MaxRelations)
	}

	for _, command := range slices.Sorted(maps.Keys(d.assignments)) {
		if d.commandIndex(command) < 0 {
			d.addMistake("Assigns takes %s, which is not one of its commands", command)
		}

		for _, name := range slices.Sorted(maps.Keys(d.assignments[command])) {
			relation, isDeclared := d.relations[name]
			if !isDeclared {
				d.addMistake("%s assigns %q, which is not one of its relations: add decider.Relation", command, name)
			} else if relation.Many != d.assignments[command][name].many {
				d.addMistake("the functions of Relation and Assigns for %q must both return a string, "+
					"or both a []string", name)
			}
		}
	}
}

// setRelations copies the relations and the assignments into d.typ, which must already have its commands.
func (d *definition) setRelations() {
	typ := &d.typ
	for _, name := range slices.Sorted(maps.Keys(d.relations)) {
		typ.Relations = append(typ.Relations, d.relations[name])
	}

	for i, command := range typ.Commands {
		typ.Commands[i].Assigns = len(d.assignments[command.Type]) > 0
	}

	typ.Funcs.Assigned = func(command any) aggregates.Members {
		assignments := d.assignments[string(nameOf(command))]
		if len(assignments) == 0 {
			return nil
		}

		assigned := make(aggregates.Members, len(assignments))
		for relation, assignment := range assignments {
			assigned[relation] = assignment.users(command)
		}

		return assigned
	}
}
