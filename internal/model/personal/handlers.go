package personal

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// CheckHandler returns an error if an event handler copies a text between fields whose marks disagree. The error names
// both fields, and how to correct them. apply returns the state of a stream whose only event is its argument, which it
// must not modify.
//
// The check follows the texts of [Samples] into the state, so it does not depend on the names of fields. It finds only
// complete copies. A panic of apply is ignored, because a handler may rely on earlier events and on realistic values.
func CheckHandler(eventType protoreflect.MessageType, apply func(e proto.Message) proto.Message) error {
	for _, sample := range Samples(eventType) {
		state := tryApply(apply, sample)
		if state == nil {
			continue
		}

		applied := appliedSample{event: Leaves("", sample), state: Leaves("", state)}
		if err := applied.check(); err != nil {
			return fmt.Errorf("the handler of %s %w", eventType.Descriptor().FullName(), err)
		}
	}

	return nil
}

// CheckUpcaster is like [CheckHandler] for an old event type. upcast returns the current form of its argument, which it
// must not modify, or nil if it fails or skips the event.
//
// An upcaster may copy an unmarked text into a personal field, because an erasure reports such events as unencrypted.
func CheckUpcaster(oldType protoreflect.MessageType, upcast func(old proto.Message) proto.Message) error {
	for _, sample := range Samples(oldType) {
		current := tryApply(upcast, sample)
		if current == nil {
			continue
		}

		targets := Leaves("", current)
		for _, source := range Leaves("", sample) {
			for _, target := range targets {
				if source.Marked && isCopy(source, target) && (!target.Marked || target.Subject != source.Subject) {
					return fmt.Errorf("the upcaster of %s copies the personal field %s into %s, which has no mark or "+
						"another subject, so an erasure would miss it: give both fields the same mark, and copy the "+
						"ID of the subject unchanged", oldType.Descriptor().FullName(), source.Place(), target.Place())
				}
			}
		}
	}

	return nil
}

// tryApply returns the result of apply, or nil if it panics.
func tryApply[T any](apply func(T) proto.Message, input T) proto.Message {
	defer func() { _ = recover() }()
	return apply(input)
}

// appliedSample contains the leaves of a sample event, and of the state after that event. The subject of a leaf is
// empty if it is the stream, or if the field with its ID is not set.
type appliedSample struct {
	event, state []Leaf
}

func (a appliedSample) check() error {
	for _, source := range a.event {
		for _, target := range a.state {
			if !isCopy(source, target) {
				continue
			}

			if err := a.checkCopy(source, target); err != nil {
				return err
			}
		}
	}

	return nil
}

// isCopy reports whether target contains the text of source, regardless of case. The texts of samples are lowercase.
func isCopy(source, target Leaf) bool {
	return source.Text() != "" && strings.Contains(strings.ToLower(target.Text()), source.Text())
}

func (a appliedSample) checkCopy(source, target Leaf) error {
	switch {
	case source.Marked && !target.Marked:
		return fmt.Errorf("copies the personal field %s into %s, which has no mark, so an erasure would not "+
			"clear it: %s", source.Place(), target.Place(), markLike(source))
	case source.Marked && a.changesSubject(source, target):
		return fmt.Errorf("copies the personal field %s into %s, which has another subject, so an erasure would not "+
			"clear it: %s", source.Place(), target.Place(), markLike(source))
	case !source.Marked && target.Marked && !a.isPublic(source) && !a.hasPersonalSource(target.Field):
		return fmt.Errorf("copies %s, which has no mark, into the personal field %s, so the value would stay in the "+
			"log after an erasure: mark the event's field with (cqrsflow.v1.personal) and the same subject",
			source.Place(), target.Place())
	default:
		return nil
	}
}

// markLike explains how to give a field of the state the mark of an event's field.
func markLike(source Leaf) string {
	subject := SubjectOf(source.Field)
	if subject == nil {
		return "mark the state's field with [(cqrsflow.v1.personal) = {}]"
	}

	return fmt.Sprintf("mark the state's field with [(cqrsflow.v1.personal).subject = %q], and keep the ID from %s in "+
		"the field that this mark names", subject.Name(), subject.FullName())
}

// changesSubject reports whether the copy of a personal value has another subject than its source.
func (a appliedSample) changesSubject(source, target Leaf) bool {
	switch {
	case source.Subject == "": // any ID in the state can be that of the stream
		return false
	case SubjectOf(target.Field) == nil:
		return true
	case target.Subject == "" || target.Subject == source.Subject: // another event can set the ID
		return false
	default: // an ID that the handler has computed proves nothing
		return slices.ContainsFunc(a.event, func(l Leaf) bool { return l.Text() == target.Subject })
	}
}

// isPublic reports whether an unmarked text of the event is meant to outlast an erasure, because it is the ID of a
// subject, or because the state also has it in an unmarked field.
func (a appliedSample) isPublic(source Leaf) bool {
	isSubject := slices.ContainsFunc(a.event, func(l Leaf) bool { return l.Subject == source.Text() })
	return isSubject || slices.ContainsFunc(a.state, func(l Leaf) bool { return !l.Marked && isCopy(source, l) })
}

// hasPersonalSource reports whether a personal field of the state may have got personal data from the event. That
// explains its mark, and the field may also contain other data, such as the ID of a note beside its text.
func (a appliedSample) hasPersonalSource(field protoreflect.FieldDescriptor) bool {
	for _, target := range a.state {
		if target.Field != field || !target.Value.IsValid() {
			continue
		}

		isSource := func(l Leaf) bool { return l.Marked && (isCopy(l, target) || l.Value.Equal(target.Value)) }
		if slices.ContainsFunc(a.event, isSource) {
			return true
		}
	}

	return false
}
