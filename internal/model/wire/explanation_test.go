package wire_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestExplain(t *testing.T) {
	fields := []event.FieldError{{Field: "seconds", Message: "must be at most 86400"}, {Message: "must end later"}}
	assert.Equal(t, "no: seconds must be at most 86400; must end later", wire.Explain("no", fields))

	long := wire.Explain("no", slices.Repeat(fields, 50))
	assert.Equal(t, wire.MaxExplainedFields, strings.Count(long, "must"))
	assert.Contains(t, long, "; and 90 more")
}

func TestHasApplicationText(t *testing.T) {
	for _, c := range []struct {
		outcome wire.Outcome
		want    bool
	}{
		{wire.Outcome{Kind: event.Rejected, Code: "name_taken"}, true},
		{wire.Outcome{Kind: event.Invalid, Code: wire.CodeInvalid, Message: "Ada is too young"}, true},
		{wire.Outcome{Kind: event.Invalid, Code: wire.CodeInvalid, Message: "the command " + wire.BreaksSchema}, false},
		{wire.Outcome{Kind: event.Invalid, Code: wire.CodeMalformed}, false},
		{wire.Outcome{Kind: event.Rejected, Code: wire.CodeEventTooLarge}, false},
		{wire.Outcome{Kind: event.Accepted, Message: wire.UncomparedMessage}, false},
	} {
		assert.Equal(t, c.want, c.outcome.HasApplicationText(), "%s %s", c.outcome.Code, c.outcome.Message)
	}
}
