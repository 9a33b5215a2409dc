package decidertest

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The law of erasure cannot find a personal value that a command handler copies, because the copy is then part of the
// log. So the results of a handler are searched for the personal values that the handler could see.

// minSearchLength is the length of the shortest text that is searched for. Shorter texts match too often by chance.
const minSearchLength = 3

// streamChange is a stream that a command has used, with its state before the command and its new events.
type streamChange struct {
	typ    *aggregates.Type
	id     event.StreamID
	before proto.Message
	events []proto.Message
}

// forgets reports whether one of the new events erases exactly this subject.
func (c streamChange) forgets(subject string) bool {
	return slices.ContainsFunc(c.events, func(e proto.Message) bool {
		forgotten, isForgotten := e.(*decider.Forgotten)
		return isForgotten && forgotten.GetSubject() == subject
	})
}

// copySearch searches the results of one command for personal values.
type copySearch struct {
	t TB
	// handler is a phrase such as "the handler of hotel.v1.Book".
	handler string
	// personal contains the personal values of the states and of the new events.
	personal []personal.Leaf
	// sent contains the values of the command, and streams the IDs of the streams that the test has chosen.
	sent    []personal.Leaf
	streams []string
}

// checkCopies checks the result of a command, which consists of the changes, or of an error. The first change is that
// of the command's stream.
func checkCopies(t TB, command proto.Message, changes []streamChange, err error) {
	t.Helper()
	if !slices.ContainsFunc(changes, func(c streamChange) bool { return c.typ.Personal }) {
		return
	}

	search := copySearch{
		t:       t,
		handler: "the handler of " + codec.Name(command),
		sent:    personal.Leaves(changes[0].id, command),
		streams: []string{string(changes[0].id)},
	}
	for _, change := range changes {
		if proto.Size(change.before) > 0 {
			search.streams = append(search.streams, string(change.id))
		}

		all := personal.Leaves(change.id, append(slices.Clip(change.events), change.before)...)
		search.personal = append(search.personal, personalLeaves(all)...)
	}

	if err != nil {
		search.checkError(changes[0].typ, err)
		return
	}

	for _, change := range changes {
		search.checkChange(change)
	}
}

// checkChange searches the new events of a stream, and its ID.
func (s copySearch) checkChange(change streamChange) {
	s.t.Helper()
	if source, found := s.find(string(change.id), s.personal); found && len(change.events) > 0 {
		reportLeak(s.t, change.typ.Name, "the ID of the stream %s/%s contains the value of %s. IDs cannot be erased, "+
			"so use an ID that reveals nothing.", change.typ.Name, change.id, source.Place())
	}

	for _, written := range personal.Leaves(change.id, change.events...) {
		if written.Marked {
			s.checkPersonalField(written, change)
			continue
		}

		if source, found := s.find(written.Text(), slices.Concat(s.personal, personalLeaves(s.sent))); found {
			reportLeak(s.t, written.Place(), "%s copies %q from %s into %s, which cannot be erased. Mark that field "+
				"with (cqrsflow.v1.personal), or store an ID that reveals nothing.",
				s.handler, source.Text(), source.Place(), written.Place())
		}
	}
}

// checkPersonalField searches a personal field of a change's new event for the values of other subjects.
func (s copySearch) checkPersonalField(written personal.Leaf, change streamChange) {
	s.t.Helper()

	// Two people can have the same name. If the command contains the text, it was not copied from another person.
	if s.timesSent(written.Text()) > 0 {
		return
	}

	// A decision that copies a subject's data and forgets that subject merges two subjects.
	mayBeCopied := func(l personal.Leaf) bool { return l.Subject == written.Subject || change.forgets(l.Subject) }
	others := slices.DeleteFunc(slices.Clone(s.personal), mayBeCopied)
	if source, found := s.find(written.Text(), others); found {
		reportLeak(s.t, written.Place(), "%s copies %q from %s of the subject %q into %s of the subject %q, where "+
			"the erasure of %[4]q does not find it. Give the field the subject %[4]q, or store only that ID. "+
			"If both IDs are the same person, also return decider.Forget(%[4]q).",
			s.handler, source.Text(), source.Place(), source.Subject, written.Place(), written.Subject)
	}
}

// checkError searches a rejection, or another error of a handler.
func (s copySearch) checkError(typ *aggregates.Type, err error) {
	s.t.Helper()
	place := "error"
	text := err.Error()
	if rejection, ok := errors.AsType[*event.Rejection](err); ok {
		place = rejection.Code
		text = rejection.Message
		for _, field := range rejection.Fields {
			text += "\n" + field.Message
		}
	}

	if place == wire.CodeInvalidDataSubject {
		return // the message contains only the names of fields
	}

	// A rejected command has no events that show which of its values are personal. The names of the fields tell.
	isPersonalName := personalNames(typ)
	sources := slices.Clone(s.personal)
	for _, sent := range s.sent {
		if sent.Marked || isBelow(sent, isPersonalName) {
			sources = append(sources, sent)
		}
	}

	if source, found := s.find(text, sources); found {
		reportLeak(s.t, place, "%s copies %q from %s into the message of %q. Such messages are stored and logged, "+
			"and cannot be erased, so leave the value out.", s.handler, source.Text(), source.Place(), place)
	}
}

// isBelow reports whether the leaf is in a field of the outermost message that has one of the names.
func isBelow(l personal.Leaf, names map[protoreflect.Name]bool) bool {
	outermost := strings.FieldsFunc(l.Path, func(r rune) bool { return strings.ContainsRune(".[{", r) })[0]
	return names[protoreflect.Name(outermost)]
}

// personalNames returns the names of the fields that are personal in all events of an aggregate that have them.
func personalNames(typ *aggregates.Type) map[protoreflect.Name]bool {
	names := map[protoreflect.Name]bool{}
	for _, eventType := range typ.Appended {
		fields := typ.Messages[eventType].Descriptor().Fields()
		for i := range fields.Len() {
			field := fields.Get(i)
			wasPersonal, seen := names[field.Name()]
			names[field.Name()] = personal.Is(field) && (wasPersonal || !seen)
		}
	}

	return names
}

// personalLeaves returns the leaves that are personal.
func personalLeaves(leaves []personal.Leaf) []personal.Leaf {
	return slices.DeleteFunc(slices.Clone(leaves), func(l personal.Leaf) bool { return !l.Marked })
}

// find returns the first source whose text occurs in text as whole words, regardless of case.
func (s copySearch) find(text string, sources []personal.Leaf) (source personal.Leaf, found bool) {
	for _, source := range sources {
		value := source.Text()
		if utf8.RuneCountInString(value) < minSearchLength || !containsWords(text, value) {
			continue
		}

		// If two fields of the command have the same value, it is unknown which of them the handler has used.
		if s.timesSent(value) < 2 && containsWords(s.withoutCoincidences(text, value), value) {
			return source, true
		}
	}

	return personal.Leaf{}, false
}

// withoutCoincidences removes the inputs from a text that only resemble a personal value, such as the stream ID "ada"
// for the name "Ada".
func (s copySearch) withoutCoincidences(text, value string) string {
	inputs := slices.Clone(s.streams)
	for _, sent := range s.sent {
		inputs = append(inputs, sent.Text())
	}

	for _, input := range inputs {
		if input != value && containsWords(input, value) {
			text = strings.ReplaceAll(text, input, " ")
		}
	}

	return text
}

// timesSent returns the number of the command's values that equal a text.
func (s copySearch) timesSent(text string) (count int) {
	for _, sent := range s.sent {
		if sent.Text() == text {
			count++
		}
	}

	return count
}

// containsWords reports whether words occurs in text, regardless of case, and not as part of a longer word.
func containsWords(text, words string) bool {
	text = strings.ToLower(text)
	words = strings.ToLower(words)
	for start := range len(text) {
		if !strings.HasPrefix(text[start:], words) {
			continue
		}

		before, _ := utf8.DecodeLastRuneInString(text[:start])
		after, _ := utf8.DecodeRuneInString(text[start+len(words):])
		if !isWordCharacter(before) && !isWordCharacter(after) {
			return true
		}
	}

	return false
}
