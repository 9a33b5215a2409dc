package evolution

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// A consumer skips the events for which it has no handler, and never returns to them. So a deleted handler loses the
// steps that the consumer has not reached yet, and a handler that moves to another consumer repeats or skips steps.

// handlersPrefix begins the keys of handler sets. No aggregate type can have this name.
const handlersPrefix = "!handlers/"

// handlerSet contains the handlers of one executable. A release that deletes a handler often has the same handlers as
// an earlier one, so only the executable tells it from a rollback.
type handlerSet struct {
	Format int `json:"format"`
	// Handlers is Program.Handlers, sorted. The second of two equal handlers ends with ":2", and so on.
	Handlers map[string][]string `json:"handlers"`
}

// handlerSetOf returns the handlers of a program, and the key of their record.
func handlerSetOf(program Program) (key string, set *handlerSet) {
	set = &handlerSet{Format: releaseFormat, Handlers: map[string][]string{}}
	for consumer, handlers := range program.Handlers {
		set.Handlers[consumer] = []string{}
		counts := map[string]int{}
		for _, handler := range slices.Sorted(slices.Values(handlers)) {
			counts[handler]++
			if count := counts[handler]; count > 1 {
				handler += ":" + strconv.Itoa(count)
			}

			set.Handlers[consumer] = append(set.Handlers[consumer], handler)
		}
	}

	sum := sha256.Sum256(fmt.Append(nil, program.Executable, set.Handlers)) // fmt sorts the keys of maps
	return fmt.Sprintf("%s%x", handlersPrefix, sum[:16]), set
}

// checkHandlers returns the problems of a program's handlers, and adds the record that it needs to changed. An
// executable that has run before may lack handlers, so that a rollback works.
func checkHandlers(program Program, recorded map[string]*handlerSet, changed map[string]any) (problems []string) {
	key, own := handlerSetOf(program)
	if len(own.Handlers) == 0 || (recorded[key] != nil && program.Executable != "") {
		return nil
	}

	changed[key] = own
	earlier := map[string][]string{}
	for _, set := range recorded {
		for consumer, handlers := range set.Handlers {
			earlier[consumer] = append(earlier[consumer], handlers...)
		}
	}

	for _, consumer := range slices.Sorted(maps.Keys(earlier)) {
		_, remains := own.Handlers[consumer]
		for _, handler := range without(earlier[consumer], own.Handlers[consumer]) {
			name := consumer + ":" + handler
			removal := name
			if !remains {
				removal = consumer
			}

			switch target := own.findNew(handler, earlier); {
			case slices.Contains(program.Removed, removal):
			case target != "":
				problems = append(problems, fmt.Sprintf("the handler %s has moved to %s, which would repeat or skip "+
					"its work: keep it in %s. If the two are unrelated, add cqrsflow.Removed(%q)",
					name, target, consumer, removal))
			case remains: // A missing consumer keeps its offsets, so it loses nothing.
				problems = append(problems, fmt.Sprintf("the handler %s is missing, so the events that %s has not "+
					"finished would lose their step: keep the handler. If no event needs it any more, add "+
					"cqrsflow.Removed(%q)", name, consumer, removal))
			}
		}
	}

	return problems
}

// findNew returns a consumer that has a handler in this set, but not in the earlier ones, or "" if there is none.
func (s *handlerSet) findNew(handler string, earlier map[string][]string) string {
	for _, consumer := range slices.Sorted(maps.Keys(s.Handlers)) {
		if slices.Contains(s.Handlers[consumer], handler) && !slices.Contains(earlier[consumer], handler) {
			return consumer
		}
	}

	return ""
}

// describeNewEvents names each event type that no recorded release of an aggregate type has, with the readers of that
// aggregate type that ignore it. A handler may now record it instead of a type on which they rely.
func describeNewEvents(typ *aggregates.Type, readers map[string][]string, recorded map[string]*release) []string {
	var known []string
	for _, r := range recorded {
		if r.Aggregate == typ.Name {
			known = slices.AppendSeq(known, maps.Keys(r.Events))
		}
	}

	if len(known) == 0 {
		return nil
	}

	builtIn := []string{personal.ForgottenType, aggregates.DeletedType}
	own := without(typ.Events, builtIn)
	isOwn := func(eventType string) bool { return slices.Contains(own, eventType) }
	var details []string
	for _, added := range without(typ.Appended, slices.Concat(known, builtIn)) {
		var ignoring []string
		for _, reader := range slices.Sorted(maps.Keys(readers)) {
			if slices.ContainsFunc(readers[reader], isOwn) && !slices.Contains(readers[reader], added) {
				ignoring = append(ignoring, reader)
			}
		}

		detail := fmt.Sprintf("the aggregate %s has the new event type %s", typ.Name, added)
		if len(ignoring) > 0 {
			detail += "; these consumers of its other events ignore it: " + strings.Join(ignoring, ", ")
		}

		details = append(details, detail)
	}

	return details
}
