package evolution

import (
	"fmt"
	"maps"
	"slices"
)

// reusedNumbers finds fields and enum values of events that use the number of a removed member. Comparing two releases
// is not enough: if the old name is still reserved, the reuse looks like a declared rename. The evidence is a release
// that reserved the number, so the whole history is searched.
func reusedNumbers(own *release, recorded map[string]*release) []finding {
	var history []*release
	for _, key := range slices.Sorted(maps.Keys(recorded)) {
		if recorded[key].Aggregate == own.Aggregate {
			history = append(history, recorded[key])
		}
	}

	var findings []finding
	for eventType, schema := range own.Events {
		for typeName, described := range schema.Types {
			for _, member := range described.Members {
				findings = append(findings, reusesOf(member, eventType, typeName, history)...)
			}
		}
	}

	return findings
}

// reusesOf returns a finding for each release in which another member had this member's number, provided that some
// release has reserved that number. If some release had a member with the same name and number, the member is only
// being restored, so there are no findings.
func reusesOf(member Member, eventType, typeName string, history []*release) []finding {
	const format = "%s.%s reuses the number %d of %s, which was removed: give %[2]s an unused number"

	var findings []finding
	removed := false
	for _, r := range history {
		before := r.Events[eventType].Types[typeName]
		if before.reservesNumber(member.Number) {
			removed = true
		}

		if same, found := before.byName(member.Name); found && same.Number == member.Number {
			return nil
		}

		if old, found := before.byNumber(member.Number); found {
			difference := Difference{Message: fmt.Sprintf(format, typeName, member.Name, member.Number, old.Name)}
			findings = append(findings, finding{Difference: difference, messageType: eventType, recorded: r})
		}
	}

	if !removed {
		return nil
	}

	return findings
}
