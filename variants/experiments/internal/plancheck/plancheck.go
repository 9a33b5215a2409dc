// Package plancheck finds unknown names in the plan of an experiment.
package plancheck

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/variants/experiments/internal/experiment"
)

// CheckCommand calls CheckPlan for the plan in a command to an experiment. It returns nil if the command has no plan.
// codec is the codec of the aggregate type "experiment".
func CheckCommand(command any, codec aggregates.Codec, types []*aggregates.Type) *event.FieldError {
	text, err := codec.JSON(command)
	if err != nil {
		return nil
	}

	var c struct{ Plan *experiment.Plan }
	if err := json.Unmarshal(text, &c); err != nil || c.Plan == nil {
		return nil
	}

	return CheckPlan(c.Plan, types)
}

// CheckPlan returns an error for the first unknown name in the plan, or nil if there is none. It checks the aggregate
// type, the variants, and the events and numeric fields of the metrics. A plan with a typo would measure nothing, and
// the mistake would be noticed only after units had been assigned.
//
// Events must belong to the plan's aggregate type, because the experiment assigns variants only to commands of that
// type. The "types" parameter lists the registered aggregate types. Only events with a protobuf schema have fields that
// can be measured.
func CheckPlan(plan *experiment.Plan, types []*aggregates.Type) *event.FieldError {
	fieldError := func(field, format string, args ...any) *event.FieldError {
		return &event.FieldError{Field: field, Message: fmt.Sprintf(format, args...)}
	}
	var names []string
	var target *aggregates.Type
	for _, t := range types {
		names = append(names, t.Name)
		if t.Name == plan.Aggregate {
			target = t
		}
	}

	if target == nil {
		return fieldError("plan.aggregate", "there is no aggregate type %q; the types are %s",
			plan.Aggregate, strings.Join(names, ", "))
	}

	for _, v := range []struct{ field, name string }{
		{"plan.control", plan.Control},
		{"plan.candidate", plan.Candidate},
	} {
		if known := target.Variants(); !slices.Contains(known, v.name) {
			return fieldError(v.field, "%s has no variant %q; it has %s",
				target.Name, v.name, strings.Join(known, ", "))
		}
	}

	for i, metric := range plan.Metrics() {
		path := "plan.primary"
		if i > 0 {
			path = fmt.Sprintf("plan.guardrails[%d]", i-1)
		}
		if metric.Event == "" {
			continue
		}

		if !slices.Contains(target.Events, metric.Event) {
			return fieldError(path+".event",
				"%s has no event %q, and only its own events are decided under the plan; it has %s",
				target.Name, metric.Event, strings.Join(target.Events, ", "))
		}

		if !slices.Contains(target.Appended, metric.Event) {
			return fieldError(path+".event", "%s is an old type; use the current one, to which its events are upcast",
				metric.Event)
		}

		known := NumericFields(target.Messages[metric.Event].Descriptor())
		if metric.Field != "" && !slices.Contains(known, metric.Field) {
			return fieldError(path+".field", "%s has no numeric field %q; it has %s",
				metric.Event, metric.Field, strings.Join(known, ", "))
		}
	}

	return nil
}

// NumericFields returns the JSON paths, such as "total.amount", of all fields of a message that can be measured. These
// are the fields for which IsNumber returns true, except those in fields for which IsExcluded returns true.
func NumericFields(d protoreflect.MessageDescriptor) []string { return numericFields(d, "", nil) }

// numericFields returns the numeric fields of a nested message. path is the prefix of their paths, and parents are the
// messages that contain the message.
func numericFields(
	message protoreflect.MessageDescriptor,
	path string,
	parents []protoreflect.FullName,
) (out []string) {
	if slices.Contains(parents, message.FullName()) { // a recursive message has infinitely many paths
		return nil
	}

	parents = append(slices.Clip(parents), message.FullName())
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if IsExcluded(field) {
			continue
		}

		switch {
		case field.Message() != nil:
			if field.Message().ParentFile().Package() != "google.protobuf" {
				out = append(out, numericFields(field.Message(), path+field.JSONName()+".", parents)...)
			}
		case IsNumber(field):
			out = append(out, path+field.JSONName())
		}
	}

	return out
}

// IsExcluded reports whether a field, and everything in it, cannot be measured. That is true of lists and maps. It is
// also true of personal fields, because the sums are stored for each unit, and an erasure does not change them.
func IsExcluded(f protoreflect.FieldDescriptor) bool {
	return f.IsList() || f.IsMap() || personal.Is(f)
}

// IsNumber reports whether the values of a field can be added up. String fields named amount count as numbers,
// because they contain amounts of money.
func IsNumber(f protoreflect.FieldDescriptor) bool {
	switch f.Kind() {
	case protoreflect.EnumKind, protoreflect.BytesKind, protoreflect.MessageKind, protoreflect.GroupKind:
		return false
	case protoreflect.StringKind:
		return f.Name() == "amount"
	}

	return true
}
