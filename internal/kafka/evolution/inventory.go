package evolution

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Program describes what the history records about a program.
type Program struct {
	Types []*aggregates.Type
	// ListVersions contains the version of each list, by the name of its aggregate type.
	ListVersions map[string]int
	// Consumers contains the names of the parts that have effects and keep their progress under their name, by kind,
	// such as "reactor".
	Consumers map[string][]string
	// PersonalStores contains the names of the subscribers that store personal data.
	PersonalStores []string
	// Handlers contains the handlers of these parts, by the name of the part. A handler is an event type or, in a
	// reactor, "EVENT:COMMAND".
	Handlers map[string][]string
	// Readers contains the event types that each consumer handles, by its kind and name, such as "projection totals".
	// It lacks the consumers that get all events.
	Readers map[string][]string
	// Executable identifies the program's executable. It is empty if that is unknown.
	Executable string
	// Removed contains the names that the program has declared with cqrsflow.Removed.
	Removed []string
	// Decides is true if the process has the role "command". Other processes may have only some of the aggregate types.
	Decides bool
}

// inventoryPrefix begins the keys of inventories. No aggregate type can have this name.
const inventoryPrefix = "!inventory/"

// inventory contains the names under which a program stores data. Releases with the same names share one inventory. It
// is written only once, so the order of the records shows which inventory was first used earlier.
type inventory struct {
	Format int `json:"format"`
	// Logs contains the name of the log of each aggregate type, by the name of the type.
	Logs map[string]string `json:"logs"`
	// Consumers is Program.Consumers, with sorted names.
	Consumers map[string][]string `json:"consumers,omitempty"`
	// PersonalStores is Program.PersonalStores, sorted.
	PersonalStores []string `json:"personalStores,omitempty"`
}

func inventoryOf(program Program) *inventory {
	result := &inventory{Format: releaseFormat, Logs: map[string]string{}, Consumers: map[string][]string{}}
	for _, typ := range program.Types {
		result.Logs[typ.Name] = typ.Log()
	}

	for kind, names := range program.Consumers {
		if len(names) > 0 {
			result.Consumers[kind] = slices.Sorted(slices.Values(names))
		}
	}

	result.PersonalStores = slices.Sorted(slices.Values(program.PersonalStores))
	return result
}

// key returns the key of the inventory's record.
func (v *inventory) key() string {
	names := fmt.Append(nil, v.Logs, v.Consumers) // fmt sorts the keys of maps
	if len(v.PersonalStores) > 0 {                // A record without this field keeps its key.
		names = fmt.Append(names, v.PersonalStores)
	}

	sum := sha256.Sum256(names)
	return fmt.Sprintf("%s%x", inventoryPrefix, sum[:16])
}

// positionIn returns the index of the inventory among the recorded ones. A new inventory comes after all of them.
func (v *inventory) positionIn(recorded []*inventory) (position int, isRecorded bool) {
	position = slices.IndexFunc(recorded, func(other *inventory) bool { return other.key() == v.key() })
	if position < 0 {
		return len(recorded), false
	}

	return position, true
}

// hasLog reports whether one of the aggregate types is stored in the log.
func (v *inventory) hasLog(name string) bool {
	return slices.Contains(slices.Collect(maps.Values(v.Logs)), name)
}

// union returns all names of the inventories.
func union(inventories []*inventory) *inventory {
	all := &inventory{Logs: map[string]string{}, Consumers: map[string][]string{}}
	for _, recorded := range inventories {
		maps.Copy(all.Logs, recorded.Logs)
		all.PersonalStores = append(all.PersonalStores, recorded.PersonalStores...)
		for kind, names := range recorded.Consumers {
			all.Consumers[kind] = append(all.Consumers[kind], names...)
		}
	}

	return all
}

// checkInventory returns an error that wraps event.ErrConfig if the program may have renamed something, which would
// then start without its data, or if it lacks a handler.
//
// Only the inventories before the program's own count. A program may lack what later ones have added, so that a
// rollback works.
func (h History) checkInventory(ctx context.Context, program Program, history contents, result *Result) error {
	recorded := history.inventories
	own := inventoryOf(program)
	position, ranBefore := own.positionIn(recorded)
	if !ranBefore {
		result.changed[own.key()] = own
	}

	earlier := union(recorded[:position])
	problems, err := h.findMissingAggregates(ctx, program, own, earlier, ranBefore)
	if err != nil {
		return err
	}

	problems = slices.Concat(problems, findReplacedConsumers(program, own, earlier),
		checkHandlers(program, history.handlerSets, result.changed))
	if len(problems) > 0 {
		return fmt.Errorf("%w: this program lacks parts of an earlier release:\n  %s\nSee \"Rename or remove a part\" "+
			"in docs/guides/schema-evolution.md", event.ErrConfig, strings.Join(problems, "\n  "))
	}

	for _, name := range slices.Sorted(maps.Keys(union(recorded[position:]).Logs)) {
		if own.Logs[name] == "" && earlier.Logs[name] == "" && !slices.Contains(program.Removed, name) {
			result.warn(rollbackSummary, "the aggregate type "+name+" is missing")
		}
	}

	for _, later := range recorded[min(position+1, len(recorded)):] {
		result.warn(replacedSummary, findReturningConsumers(own, later)...)
	}

	if isLatestUpdate := position > 0 && position >= len(recorded)-1; isLatestUpdate {
		logs := slices.Compact(slices.Sorted(maps.Values(own.Logs)))
		result.NewLogs = slices.DeleteFunc(logs, earlier.hasLog)
	}

	return nil
}

// findMissingAggregates describes the earlier aggregate types that have events, but that the program lacks.
func (h History) findMissingAggregates(
	ctx context.Context,
	program Program,
	own, earlier *inventory,
	ranBefore bool,
) (problems []string, err error) {
	isNew := func(typ *aggregates.Type) bool { return earlier.Logs[typ.Name] == "" }
	if !program.Decides && !slices.ContainsFunc(program.Types, isNew) {
		return nil, nil
	}

	for _, name := range findMissingTypes(program, own, earlier, ranBefore) {
		log := earlier.Logs[name]
		example, err := h.findEvent(ctx, log, name, func(string) bool { return true })
		if err != nil {
			return nil, fmt.Errorf("look for events of the aggregate type %s, which this program lacks: %w", name, err)
		}

		if example == "" {
			continue
		}

		problems = append(problems, fmt.Sprintf("the aggregate type %s has events, such as %s. %s. %s",
			name, example, adviseOnMissingType(own, name, log), resetHint(name, log)))
	}

	return problems, nil
}

// findMissingTypes returns the names of the earlier aggregate types that the program may lack only if they have no
// events.
func findMissingTypes(program Program, own, earlier *inventory, ranBefore bool) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(earlier.Logs)) {
		// The readers of a boundary wait at an event of an unknown type, so only a member without events can be
		// removed. The first start has verified that.
		boundaryRemains := own.hasLog(earlier.Logs[name])
		isRemoved := slices.Contains(program.Removed, name) && (!boundaryRemains || ranBefore)
		if own.Logs[name] == "" && !isRemoved {
			names = append(names, name)
		}
	}

	return names
}

// adviseOnMissingType returns the remedies for a missing aggregate type whose events are in a log.
func adviseOnMissingType(own *inventory, name, log string) string {
	removal := fmt.Sprintf("add cqrsflow.Removed(%q)", name)
	if own.hasLog(log) {
		removal = fmt.Sprintf("migrate the boundary %s with `cqrsflow restore --without-aggregate %s`", log, name)
	}

	return fmt.Sprintf("If it was renamed, its streams would start empty: keep the name and set decider.Plural, or "+
		"migrate with `cqrsflow restore --rename-aggregate %s=NEW`. If it was removed, %s", name, removal)
}

// findReplacedConsumers describes the earlier consumers that the program lacks, if it also has a new consumer of the
// same kind. A removal alone is harmless.
func findReplacedConsumers(program Program, own, earlier *inventory) (problems []string) {
	for _, kind := range slices.Sorted(maps.Keys(own.Consumers)) {
		added := without(own.Consumers[kind], earlier.Consumers[kind])
		if len(added) == 0 {
			continue
		}

		for _, name := range without(earlier.Consumers[kind], slices.Concat(own.Consumers[kind], program.Removed)) {
			problems = append(problems, fmt.Sprintf("the %[1]s %[2]s is missing, and %[3]s is new. If the %[1]s was "+
				"renamed, it would lose its progress, and repeat or skip work: keep the name. If it was removed, add "+
				"cqrsflow.Removed(%[2]q)", kind, name, strings.Join(added, ", ")))
		}
	}

	return problems
}

// findReturningConsumers describes the consumers of a rollback that a later release has replaced by others.
func findReturningConsumers(own, later *inventory) (details []string) {
	for _, kind := range slices.Sorted(maps.Keys(own.Consumers)) {
		added := without(later.Consumers[kind], own.Consumers[kind])
		if len(added) == 0 {
			continue
		}

		for _, name := range without(own.Consumers[kind], later.Consumers[kind]) {
			details = append(details, fmt.Sprintf("the %s %s continues where it had stopped, although a later release "+
				"has run %s in its place", kind, name, strings.Join(added, ", ")))
		}
	}

	return details
}

// without returns the distinct names that are not excluded, sorted.
func without(names, excluded []string) []string {
	distinct := slices.Compact(slices.Sorted(slices.Values(names)))
	return slices.DeleteFunc(distinct, func(name string) bool { return slices.Contains(excluded, name) })
}
