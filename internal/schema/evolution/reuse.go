package evolution

import (
	"fmt"
	"maps"
	"slices"
)

// reusedNumbers finds members of events that take the number of a removed member. If the old name is still reserved,
// a comparison of two releases sees a declared rename. Only a release that reserved the number shows the reuse.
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

// reusesOf returns a finding for each release that had another member with the number of member, provided that some
// release has reserved that number. A member that any release has had is restored, which is permitted.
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
