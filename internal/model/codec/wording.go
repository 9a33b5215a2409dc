package codec

import (
	"regexp"
	"strings"
	"sync"

	"buf.build/go/protovalidate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
)

// Wording selects whether the errors of a validation may quote values of the command.
type Wording int

const (
	// WithValues keeps the keys of maps, and the messages that CEL expressions have computed.
	WithValues Wording = iota
	// WithoutValues names only fields and rules. It is for commands that can have personal data, because their errors
	// reach logs, reply topics and the history, from which nothing is erased.
	WithoutValues
)

// WordingFor returns the wording for a command that can have personal data, or that cannot.
func WordingFor(isPersonal bool) Wording {
	if isPersonal {
		return WithoutValues
	}

	return WithValues
}

// hiddenKey replaces the key of a map in the path of a field.
const hiddenKey = "[…]"

var (
	quotedKey = regexp.MustCompile(`\["(?:\\.|[^"\\])*"\]`)
	// failedRule matches the part of protovalidate's runtime error that names the rule. The cause can quote a value.
	failedRule = regexp.MustCompile(`error evaluating [\w.-]+`)
)

// ofPath returns a path whose map keys are quoted, in this wording.
func (w Wording) ofPath(path string) string {
	if w == WithValues {
		return path
	}

	return quotedKey.ReplaceAllString(path, hiddenKey)
}

// ofUnusable returns the errors for a result of findUnusable.
func (w Wording) ofUnusable(found event.FieldError) []event.FieldError {
	if w == WithoutValues && strings.HasPrefix(found.Message, notValid) {
		found.Message = notValid
	}

	return []event.FieldError{found}
}

// ofFailure returns the errors for a message whose rules could not be evaluated. Rejecting such a message is safer than
// accepting it.
func (w Wording) ofFailure(err error) []event.FieldError {
	cause := err.Error()
	if w == WithoutValues {
		cause = failedRule.FindString(cause)
	}

	return []event.FieldError{{Message: strings.TrimSuffix("the rules cannot be applied: "+cause, ": ")}}
}

// ofViolation returns the message for a violation in a command. Without values, the message of a CEL rule is kept only
// if the schema contains it literally, because an expression can also compute it from the command.
func (w Wording) ofViolation(command protoreflect.MessageDescriptor, v *protovalidate.Violation) string {
	message := violationMessage(v)
	if message != "" && (w == WithValues || isStandardRule(v) || strings.Contains(ruleTextsOf(command), message)) {
		return message
	}

	return strings.TrimSpace("breaks the rule " + v.Proto.GetRuleId())
}

// isStandardRule reports whether protovalidate defines the violated rule. The messages of such rules quote only the
// schema.
func isStandardRule(v *protovalidate.Violation) bool {
	rule := v.RuleDescriptor
	if rule == nil { // the rule of a message or a oneof
		return v.Proto.GetRuleId() == "required" || v.Proto.GetRuleId() == "message.oneof"
	}

	return !rule.IsExtension() && rule.Name() != "cel" && rule.Name() != "cel_expression"
}

// ruleTextsByType maps a protoreflect.MessageDescriptor to the result of ruleTextsOf.
var ruleTextsByType sync.Map

// ruleTextsOf returns the encoded options of a message, of its fields, and of the messages that it can contain. The
// messages and expressions of their rules occur in it literally.
func ruleTextsOf(message protoreflect.MessageDescriptor) string {
	if cached, ok := ruleTextsByType.Load(message); ok {
		return cached.(string)
	}

	texts := string(appendOptions(nil, message, map[protoreflect.FullName]bool{}))
	ruleTextsByType.Store(message, texts)
	return texts
}

func appendOptions(buf []byte, message protoreflect.MessageDescriptor, visited map[protoreflect.FullName]bool) []byte {
	if message == nil || visited[message.FullName()] {
		return buf
	}

	visited[message.FullName()] = true
	// If options cannot be encoded, their rules are named by their IDs.
	buf, _ = proto.MarshalOptions{}.MarshalAppend(buf, message.Options())
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		buf, _ = proto.MarshalOptions{}.MarshalAppend(buf, field.Options())
		buf = appendOptions(buf, field.Message(), visited)
	}

	return buf
}
