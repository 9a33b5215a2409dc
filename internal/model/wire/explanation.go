package wire

import (
	"fmt"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
)

// BreaksSchema ends the message of a command, or of a step of a transaction, that violates the rules of its schema.
const BreaksSchema = "breaks the rules of its schema"

// MaxExplainedFields limits the field errors in an explanation and in a reply.
const MaxExplainedFields = 10

// Explanation returns Message, followed by the first invalid fields. Use it wherever only one text is shown.
func (o *Outcome) Explanation() string { return Explain(o.Message, o.Fields) }

// Explain returns a message, followed by the first MaxExplainedFields field errors, and the number of the others.
func Explain(message string, fields []event.FieldError) string {
	if len(fields) == 0 {
		return message
	}

	var parts []string
	for _, field := range fields[:min(len(fields), MaxExplainedFields)] {
		parts = append(parts, strings.TrimSpace(field.Field+" "+field.Message))
	}

	if omitted := len(fields) - MaxExplainedFields; omitted > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", omitted))
	}

	return message + ": " + strings.Join(parts, "; ")
}

// HasApplicationText reports whether the application may have written Message and Fields, which can then quote personal
// data. The processor's own texts quote none if the log has personal fields.
func (o *Outcome) HasApplicationText() bool {
	switch {
	case o.Kind == event.Rejected:
		return o.Code != CodeEventTooLarge && o.Code != CodeTransactionTooLarge
	case o.Kind == event.Invalid && o.Code == CodeInvalid: // the handler of a transaction can return this code, too
		return !strings.HasSuffix(o.Message, BreaksSchema)
	default:
		return false
	}
}
