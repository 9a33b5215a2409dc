package program

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/app/preparer"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/prepared"
)

// addPrepare checks and adds the entry's function of cqrsflow.Prepare, if there is one.
func (r *resolver) addPrepare(entry Entry) error {
	if entry.Prepare == nil {
		return nil
	}

	if entry.Prepare.Command == nil {
		return configErrorf("cqrsflow.Prepare needs a generated type, such as *ticketv1.Open, not proto.Message")
	}

	name := entry.Prepare.Name()
	command, known := r.sendableCommand(name)
	switch {
	case entry.Prepare.Call == nil:
		return configErrorf("the function of cqrsflow.Prepare for %s is nil", name)
	case !known:
		return configErrorf("cqrsflow.Prepare takes %s, which no aggregate registers, or only as a decider.Step; "+
			"prepare a command or a transaction", name)
	case command.Prepared == "":
		return configErrorf("cqrsflow.Prepare takes %s, which has no prepared field: add "+
			"[(cqrsflow.v1.prepared) = true] to the fields that the function sets, and run `go generate`", name)
	case r.hasPrepare(name):
		return configErrorf("the program has cqrsflow.Prepare for %s twice", name)
	}

	prepare := *entry.Prepare
	prepare.Personal = r.reachesPersonalLog(name)
	r.catalog.Prepares = append(r.catalog.Prepares, prepare)
	return nil
}

// reachesPersonalLog reports whether the command with the given wire name belongs to a log with personal fields.
func (r *resolver) reachesPersonalLog(name string) bool {
	for _, t := range r.catalog.Types {
		_, hasCommand := t.CommandOf(name)
		isPersonalMember := func(member *aggregates.Type) bool { return member.Personal && member.Log() == t.Log() }
		if hasCommand && slices.ContainsFunc(r.catalog.Types, isPersonalMember) {
			return true
		}
	}

	return false
}

// sendableCommand returns the command with the given wire name, unless it is only a step of transactions.
func (r *resolver) sendableCommand(name string) (aggregates.Command, bool) {
	for _, t := range r.catalog.Types {
		if command, ok := t.CommandOf(name); ok && !command.Step {
			return command, true
		}
	}

	return aggregates.Command{}, false
}

func (r *resolver) hasPrepare(command string) bool {
	return slices.ContainsFunc(r.catalog.Prepares, func(f preparer.Func) bool { return f.Name() == command })
}

// checkPrepared returns an error if a command has prepared fields, but no function that fills them in. A step needs no
// function, because only the handler of a transaction creates it.
func (r *resolver) checkPrepared() error {
	for _, t := range r.catalog.Types {
		for _, command := range t.Commands {
			if command.Prepared == "" || command.Step || r.hasPrepare(command.Type) {
				continue
			}

			field := prepared.Fields(t.Messages[command.Type].Descriptor())[0]
			return configErrorf("the command %s has the prepared field %s, but nothing fills it in: add "+
				"cqrsflow.Prepare for this command", command.Type, field.FullName())
		}
	}

	return nil
}
