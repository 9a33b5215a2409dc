package evolution

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// CheckNext is History.Check for a program that is about to become the next release, and needs no server. It returns
// the problems, and the records of the program that recorded lacks. recorded is in the order of the releases. CheckNext
// fails if a record cannot be decoded.
//
// Without a log, CheckNext assumes that every release has written all of its event types and commands. A new release is
// not a rollback, so a missing field or a lower version is a problem, although History.Check only warns of it.
func CheckNext(program Program, recorded []Record) (problems []string, missing []Record, err error) {
	history := newContents()
	for _, r := range recorded {
		if err := history.add(r); err != nil {
			return nil, nil, err
		}
	}

	own := inventoryOf(program)
	values := map[string]any{own.key(): own}
	for _, typ := range program.Types {
		current, err := releaseOf(typ, program.ListVersions[typ.Name])
		if err != nil {
			return nil, nil, err
		}

		values[current.key()] = current
		problems = append(problems, checkNextRelease(current, history.releases)...)
	}

	program.Executable = "" // It differs after each edit.
	problems = slices.Concat(problems, checkNextInventory(program, own, history.inventories),
		checkHandlers(program, history.handlerSets, values))

	for _, r := range recorded {
		delete(values, r.Key)
	}

	for _, key := range slices.Sorted(maps.Keys(values)) {
		value, err := json.Marshal(values[key])
		if err != nil {
			return nil, nil, fmt.Errorf("encode the record %s: %w", key, err)
		}

		missing = append(missing, Record{Key: key, Value: value})
	}

	return problems, missing, nil
}

func checkNextRelease(own *release, recorded map[string]*release) (problems []string) {
	conflicts, tolerated := compareWithHistory(own, recorded)
	for _, message := range messagesOf(append(conflicts, tolerated...)) {
		problems = append(problems, fmt.Sprintf("in the aggregate %s, %s", own.Aggregate, message))
	}

	if lower, isLower := findLowerVersion(own, recorded); isLower {
		problems = append(problems, fmt.Sprintf("the aggregate %s has %s %d, but an earlier release has %d: restore "+
			"that number or, to undo the change of that release, use a higher one",
			own.Aggregate, lower.option, lower.own, lower.highest))
	}

	return problems
}

func checkNextInventory(program Program, own *inventory, recorded []*inventory) (problems []string) {
	position, ranBefore := own.positionIn(recorded)
	all := union(recorded)
	for _, name := range findMissingTypes(program, own, all, ranBefore) {
		problems = append(problems,
			fmt.Sprintf("the aggregate type %s is missing. %s", name, adviseOnMissingType(own, name, all.Logs[name])))
	}

	return append(problems, findReplacedConsumers(program, own, union(recorded[:position]))...)
}
