package evolution

import (
	"fmt"
	"strings"
)

// Difference is one way in which a program would not read recorded data as it was written.
type Difference struct {
	// Message names the field, the change and the remedy.
	Message string
	// Missing is true if the program only lacks something: an event type, a field or an enum value. That is expected
	// after a rollback. If Missing is false, the program would read a wrong value.
	Missing bool
}

// CompareEvent returns the reasons why a program with the current schema cannot read an event that was written with the
// recorded schema.
//
// Except for differences that are Missing, the rules are symmetric. So if a release is accepted, its predecessor can
// still run beside it, and can replace it again.
func CompareEvent(recorded, current Schema) []Difference {
	c := comparison{recorded: recorded, current: current, visited: map[[2]string]bool{}}
	c.compareTypes(recorded.Name, current.Name)
	return c.differences
}

// compareState returns the changes that make stored states or rows differ from new ones. It is stricter than
// CompareEvent, because rows are JSON, and because a new field is empty in old snapshots. A new enum value is
// permitted.
func compareState(recorded, current Schema) []Difference {
	c := comparison{recorded: recorded, current: current, visited: map[[2]string]bool{}, exact: true}
	c.compareTypes(recorded.Name, current.Name)
	return c.differences
}

// comparison walks two schemas in parallel. It follows field numbers, so nested types may be renamed.
type comparison struct {
	recorded, current Schema
	// exact is true when states are compared. Added, removed and renamed fields are then reported as well. The messages
	// omit the remedies, which apply only to events.
	exact bool
	// visited contains the pairs of type names that have been compared, because a type can contain itself.
	visited     map[[2]string]bool
	differences []Difference
	// markChanges are not differences, because they do not affect how recorded data is read.
	markChanges []markChange
}

func (c *comparison) compareTypes(recordedName, currentName string) {
	pair := [2]string{recordedName, currentName}
	if c.visited[pair] {
		return
	}

	c.visited[pair] = true

	before := c.recorded.Types[recordedName]
	after := c.current.Types[currentName]
	for _, old := range before.Members {
		c.compareMember(currentName+"."+old.Name, old, before, after)
	}

	c.compareOneofs(currentName, before, after)

	if !c.exact {
		return
	}

	for _, member := range after.Members {
		_, hadNumber := before.byNumber(member.Number)
		_, hadName := before.byName(member.Name)
		if !hadNumber && !hadName && !member.isEnumValue() {
			c.reportConflict(fmt.Sprintf("%s.%s was added", currentName, member.Name), "")
		}
	}
}

// compareMember finds a recorded field or enum value in the current type, by name or else by number, and reports how it
// has changed.
func (c *comparison) compareMember(path string, old Member, before, after Type) {
	current, found := after.byName(old.Name)
	if found && current.Number != old.Number {
		c.reportConflict(fmt.Sprintf("%s has the number %d, but was recorded with %d",
			path, current.Number, old.Number),
			"restore the number")
		return
	}

	if !found {
		current, found = after.byNumber(old.Number)
	}

	if !found {
		c.reportRemoved(path, old, after)
		return
	}

	// A rename and a reused number look alike. A schema declares a rename by reserving the old name while it still uses
	// the number. After a rollback, that declaration is in the recorded schema, so both schemas are checked.
	declared := after.reservesName(old.Name) || before.reservesName(current.Name)
	if current.Name != old.Name && (c.exact || !declared) {
		c.reportConflict(fmt.Sprintf("%s was recorded with the number %d, which is now %s",
			path, old.Number, current.Name),
			fmt.Sprintf("give %s an unused number or, if only the name has changed, add `reserved %q;`",
				current.Name, old.Name))
		return
	}

	if !sameType(old, current) {
		problem := fmt.Sprintf("%s has the type %s, but was recorded as %s", path, current.typeText(), old.typeText())
		c.reportConflict(problem, "restore the type, and add a field with an unused number")
		return
	}

	if old.Personal != current.Personal || old.Subject != current.Subject {
		c.markChanges = append(c.markChanges, markChange{path: path, was: old.Personal, is: current.Personal})
	}

	if c.exact && current.JSONName != old.JSONName {
		c.reportConflict(fmt.Sprintf("%s has the JSON name %s, but had %s", path, current.JSONName, old.JSONName), "")
	}
	if old.TypeName != "" {
		c.compareTypes(old.TypeName, current.TypeName)
	}
}

// reportRemoved reports a member that the current schema lacks, unless the schema reserves its number. Without that
// declaration, a field that got both a new name and a new number would silently be read as empty.
func (c *comparison) reportRemoved(path string, old Member, after Type) {
	switch {
	case c.exact && old.isEnumValue(): // adding a value is allowed, so a rollback may remove it
	case c.exact:
		c.reportConflict(path+" was removed", "")
	case !after.reservesNumber(old.Number):
		message := fmt.Sprintf("%s = %d is missing: restore it or, to ignore its recorded values, add `reserved %d;`",
			path, old.Number, old.Number)
		c.differences = append(c.differences, Difference{Message: message, Missing: true})
	}
}

// compareOneofs reports two fields that exclude each other in only one of the schemas. Decoding keeps only the last
// field of a oneof.
func (c *comparison) compareOneofs(name string, before, after Type) {
	exclusive := func(a, b Member) bool { return a.Oneof != "" && a.Oneof == b.Oneof }
	for i, first := range before.Members {
		for _, second := range before.Members[i+1:] {
			firstNow, hasFirst := after.byNumber(first.Number)
			secondNow, hasSecond := after.byNumber(second.Number)
			if hasFirst && hasSecond && exclusive(first, second) != exclusive(firstNow, secondNow) {
				problem := fmt.Sprintf("%s.%s and %s were moved into or out of a oneof", name, first.Name, second.Name)
				c.reportConflict(problem, "move them back")
			}
		}
	}
}

// reportConflict adds a difference that would make the program read a wrong value.
func (c *comparison) reportConflict(problem, remedy string) {
	if !c.exact {
		problem += ": " + remedy
	}

	c.differences = append(c.differences, Difference{Message: problem})
}

// sameType reports whether two fields have the same type, apart from the content of nested types. Well-known types must
// match by name, because some have the same fields, like Timestamp and Duration.
func sameType(a, b Member) bool {
	const wellKnown = "google.protobuf."
	if strings.HasPrefix(a.TypeName, wellKnown) || strings.HasPrefix(b.TypeName, wellKnown) {
		return a.Kind == b.Kind && a.TypeName == b.TypeName
	}

	return a.Kind == b.Kind
}
