// Package plancheck finds unknown names in the plan of an experiment.
package plancheck

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/experiments/internal/experiment"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
)

// UnknownIn is like Unknown, for the plan in a command to an experiment. It returns nil if the command has no plan.
// codec is that of experiments.
func UnknownIn(command any, codec aggregates.Codec, types []*aggregates.Type) *event.FieldError {
	text, err := codec.JSON(command)
	if err != nil {
		return nil
	}

	var c struct{ Plan *experiment.Plan }
	if err := json.Unmarshal(text, &c); err != nil || c.Plan == nil {
		return nil
	}

	return Unknown(c.Plan, types)
}

// Unknown returns the first unknown name in the plan, or nil if there is none. It checks the aggregate type, the
// variants, and the events and numeric fields of the metrics. A plan with a typo would measure nothing, and that
// would only show after its first units have come.
//
// Events must be those of the plan's aggregate type, because no other commands are decided under the plan. types are
// the registered aggregate types. Only events with a protobuf schema have fields that can be measured.
func Unknown(p *experiment.Plan, types []*aggregates.Type) *event.FieldError {
	bad := func(field, format string, args ...any) *event.FieldError {
		return &event.FieldError{Field: field, Message: fmt.Sprintf(format, args...)}
	}
	var names []string
	var tried *aggregates.Type
	for _, t := range types {
		names = append(names, t.Name)
		if t.Name == p.Aggregate {
			tried = t
		}
	}

	if tried == nil {
		return bad("plan.aggregate", "there is no aggregate type %q; the types are %s",
			p.Aggregate, strings.Join(names, ", "))
	}

	for _, v := range []struct{ field, name string }{{"plan.control", p.Control}, {"plan.candidate", p.Candidate}} {
		if known := tried.Variants(); !slices.Contains(known, v.name) {
			return bad(v.field, "%s has no variant %q; it has %s", tried.Name, v.name, strings.Join(known, ", "))
		}
	}

	for i, m := range p.Metrics() {
		at := "plan.primary"
		if i > 0 {
			at = fmt.Sprintf("plan.guardrails[%d]", i-1)
		}
		if m.Event == "" {
			continue
		}

		if !slices.Contains(tried.Events, m.Event) {
			return bad(at+".event",
				"%s has no event %q, and only its own events are decided under the plan; it has %s",
				tried.Name, m.Event, strings.Join(tried.Events, ", "))
		}

		if !slices.Contains(tried.Appended, m.Event) {
			return bad(at+".event", "%s is an old type; use the current one, to which its events are upcast", m.Event)
		}

		if known := Numbers(tried.Messages[m.Event].Descriptor()); m.Field != "" && !slices.Contains(known, m.Field) {
			return bad(at+".field", "%s has no numeric field %q; it has %s",
				m.Event, m.Field, strings.Join(known, ", "))
		}
	}

	return nil
}

// Numbers returns the JSON paths, such as "total.amount", of all fields of a message that can be measured. These are
// the fields for which IsNumber returns true, except those in lists and maps.
func Numbers(d protoreflect.MessageDescriptor) []string { return numbers(d, "", nil) }

func numbers(d protoreflect.MessageDescriptor, path string, within []protoreflect.FullName) (out []string) {
	if slices.Contains(within, d.FullName()) { // a recursive message has infinitely many paths
		return nil
	}

	within = append(within[:len(within):len(within)], d.FullName())
	for i := range d.Fields().Len() {
		f := d.Fields().Get(i)
		switch {
		case f.IsList() || f.IsMap():
		case f.Message() != nil:
			if f.Message().ParentFile().Package() != "google.protobuf" {
				out = append(out, numbers(f.Message(), path+f.JSONName()+".", within)...)
			}
		case IsNumber(f):
			out = append(out, path+f.JSONName())
		}
	}

	return out
}

// IsNumber reports whether the values of a field can be added up. That includes strings named amount, because money
// is written in this way.
func IsNumber(f protoreflect.FieldDescriptor) bool {
	switch f.Kind() {
	case protoreflect.EnumKind, protoreflect.BytesKind, protoreflect.MessageKind, protoreflect.GroupKind:
		return false
	case protoreflect.StringKind:
		return f.Name() == "amount"
	}

	return true
}
