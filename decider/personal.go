package decider

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// Forgotten is the event that erases personal data in its stream. An aggregate has this event automatically if its
// state or one of its events has a field with the option (cqrsflow.v1.personal). Projections, reactors and subscribers
// handle it like any other event. They receive it from the aggregates whose other events they handle or, if none of
// these has personal fields, from all aggregates. Its method Covers reports whether a subject is affected. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md.
type Forgotten = cqrsflowv1.Forgotten

// Forget returns the event that erases a subject's personal data in the handler's stream, and in no other stream. The
// event clears the subject's fields in the state. Shortly afterwards, the keys of the stream's earlier events are
// destroyed, so that the subject's fields in these events read as empty. That cannot be undone. Later events may
// contain new data of the subject.
//
// The empty subject stands for the stream itself. To erase a subject in all streams, use personaldata.Erase.
func Forget(subject string) *Forgotten { return &Forgotten{Subject: subject} }

// ForgetAll is like [Forget] for all subjects of the stream, including those that only earlier events mention. Return
// it from the handler of a cqrsflow.Deadline to implement a retention period.
func ForgetAll() *Forgotten { return &Forgotten{AllSubjects: true} }

// forgetName is the short name of the command cqrsflow.v1.Forget.
const forgetName = "forget-personal-data"

// addErasure checks the personal fields of the state and the events. If there are any, it adds the command and the
// event that erase them.
func (d *definition) addErasure() {
	messages := []protoreflect.MessageDescriptor{d.state.ProtoReflect().Descriptor()}
	for _, name := range slices.Sorted(maps.Keys(d.events)) {
		messages = append(messages, d.typ.Messages[string(name)].Descriptor())
	}

	for _, message := range messages {
		if err := personal.Check(message); err != nil {
			d.addMistake("%v", err)
			return
		}

		if d.typ.Keyed {
			d.requireNamedSubjects(message)
		}

		d.typ.Personal = d.typ.Personal || personal.MarksOf(message) != nil
	}

	// An aggregate without personal fields may ignore the event, because its log can contain it from former times.
	if !d.typ.Personal {
		return
	}

	if _, handled := d.events[personal.ForgottenType]; handled {
		d.addMistake("cqrsflow applies %s itself, by clearing the personal fields: remove its handler",
			personal.ForgottenType)
	}

	forget := &cqrsflowv1.Forget{}
	forgotten := &Forgotten{}
	d.typ.Messages[personal.ForgetType] = forget.ProtoReflect().Type()
	d.typ.Messages[personal.ForgottenType] = forgotten.ProtoReflect().Type()
	d.addCommand(handler{message: forget, decide: decideForget}, []CommandOption{Internal, Named(forgetName)})
	d.events[personal.ForgottenType] = eventHandler{
		Entry: aggregates.Current(forgotten),
		apply: func(state, e any) { personal.Clear(state.(proto.Message), e.(*Forgotten)) },
	}
}

// decideForget is the handler of cqrsflow.v1.Forget. It does not create a stream.
func decideForget(c CommandInfo, _, command any) (Events, error) {
	if c.Version == 0 {
		return nil, nil
	}

	forget := command.(*cqrsflowv1.Forget)
	return Events{&Forgotten{Subject: forget.Subject, AllSubjects: forget.AllSubjects}}, nil
}
