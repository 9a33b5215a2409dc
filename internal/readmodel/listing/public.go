package listing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// MayHidePersonalData reports whether a public list shows a decider.View of a state with personal data. The rows of
// another release may then contain data that is not public.
func (l *List) MayHidePersonalData() bool {
	return l.Public && l.Type.Funcs.View != nil &&
		personal.MarksOf(l.Type.Initial().(proto.Message).ProtoReflect().Descriptor()) != nil
}

// checkPublicFields returns an error if a public list shows personal data outside the named fields.
func (l *List) checkPublicFields(names []string) error {
	if !l.Public {
		return nil
	}

	shown := append(markedFields(l.view, nil), l.derivedFields()...)
	for _, name := range names {
		shown = slices.DeleteFunc(shown, func(field path) bool { return field.isWithin(name) })
	}

	if len(shown) == 0 {
		return nil
	}

	var quoted []string
	for _, field := range shown {
		quoted = append(quoted, strconv.Quote(field.name()))
	}

	slices.Sort(quoted)
	return fmt.Errorf("callers without a login could get personal data from %s; hide these fields with decider.View, "+
		"or pass them to cqrsflow.PublicList", strings.Join(slices.Compact(quoted), ", "))
}

// isWithin reports whether a path leads to the field with a name as in Options, or to a part of that field.
func (p path) isWithin(name string) bool {
	steps := strings.Split(name, ".")
	hasName := func(field protoreflect.FieldDescriptor, step string) bool {
		return step == field.JSONName() || step == string(field.Name())
	}
	return len(steps) <= len(p) && slices.EqualFunc(p[:len(steps)], steps, hasName)
}

// markedFields returns the fields of a message that are marked as personal, at any depth.
func markedFields(message protoreflect.MessageDescriptor, parent path) (marked []path) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		fieldPath := append(slices.Clip(parent), field)
		switch {
		case personal.Is(field):
			marked = append(marked, fieldPath)
		case field.Message() != nil && len(personal.Fields(field.Message())) > 0 && !slices.Contains(parent, field):
			marked = append(marked, markedFields(field.Message(), fieldPath)...)
		}
	}

	return marked
}

// derivedFields returns the unmarked fields of a decider.View that change if a sample state loses its personal data. If
// the view hides all samples, nothing is known, so it returns all fields.
func (l *List) derivedFields() (derived []path) {
	if !l.MayHidePersonalData() {
		return nil
	}

	state := l.Type.Initial().(proto.Message).ProtoReflect()
	isTested := false
	for _, sample := range withVariants(personal.Samples(state.Type())) {
		erased := proto.Clone(sample)
		personal.Clear(erased, &cqrsflowv1.Forgotten{AllSubjects: true})
		before := l.unmarkedView(sample)
		after := l.unmarkedView(erased)
		if before != nil && after != nil {
			isTested = true
			derived = append(derived, l.viewFields(func(field protoreflect.FieldDescriptor) bool {
				return !before.Get(field).Equal(after.Get(field))
			})...)
		}
	}

	if !isTested {
		return l.viewFields(func(protoreflect.FieldDescriptor) bool { return true })
	}

	return derived
}

func (l *List) viewFields(isSelected func(protoreflect.FieldDescriptor) bool) (selected []path) {
	for i := range l.view.Fields().Len() {
		if field := l.view.Fields().Get(i); isSelected(field) {
			selected = append(selected, path{field})
		}
	}

	return selected
}

// withVariants adds the states that differ from a sample in one field, which is unset or has another enum value. A view
// often depends on a status.
func withVariants(samples []proto.Message) []proto.Message {
	all := slices.Clone(samples)
	for _, sample := range samples {
		addVariant := func() protoreflect.Message {
			all = append(all, proto.Clone(sample))
			return all[len(all)-1].ProtoReflect()
		}
		for field := range sample.ProtoReflect().Range {
			addVariant().Clear(field)
			if field.Enum() == nil || field.IsList() {
				continue
			}

			for i := range field.Enum().Values().Len() {
				addVariant().Set(field, protoreflect.ValueOf(field.Enum().Values().Get(i).Number()))
			}
		}
	}

	return all
}

// unmarkedView returns the view of a sample without its marked fields, or nil if there is no view.
func (l *List) unmarkedView(sample proto.Message) protoreflect.Message {
	defer func() { _ = recover() }() // The sample is not realistic, so the view may panic.

	view, isShown := l.Type.View(proto.Clone(sample)).(proto.Message)
	if !isShown {
		return nil
	}

	view = proto.Clone(view)
	personal.Clear(view, &cqrsflowv1.Forgotten{AllSubjects: true})
	return view.ProtoReflect()
}
