package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

func TestACommandWithAFieldOfALaterReleaseHasNoEffect(t *testing.T) {
	c := newClassEnv(t)
	c.startProcessor()
	draw := &schoolv1.DrawNumber{}
	draw.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 99, protowire.VarintType), 1))

	outcome := c.expect(wire.CodeUnknownField, "acme/tally/n", "", draw)

	require.Contains(t, outcome.Message, "field 99 of school.v1.DrawNumber")
	require.Empty(t, c.log())
}

func TestAnAmountWithDecimalPlacesHasNoEffect(t *testing.T) {
	c := newClassEnv(t)
	c.setPupilOptions(decider.Handle(
		func(decider.CommandInfo, *schoolv1.Student, *schoolv1.Credit) (decider.Events, error) {
			return decider.Events{&schoolv1.EmailChanged{}}, nil
		}))
	c.startProcessor()
	cmd, _ := commandFor("acme/pupil/ada", "", &schoolv1.Credit{})

	outcome, err := c.pub.Do(c.context(time.Minute), cmd, cmd.Aggregate, codec.ContentTypeJSON,
		[]byte(`{"amount":"300.00"}`))

	require.NoError(t, err)
	require.Equal(t, wire.CodeMalformed, outcome.Code)
	require.Contains(t, outcome.Message, "in amount: an integer must have no decimal places")
}

func TestNULIsRefusedUnlessItComesFromTheLog(t *testing.T) {
	c := newClassEnv(t)
	c.startProcessor()
	enrol := &schoolv1.Enrol{Course: "set ada a\x00"}

	refused := c.expect(wire.CodeInvalid, "acme/pupil/ada", "", enrol)
	require.Equal(t, []event.FieldError{{Field: "course", Message: "must not contain the character NUL"}},
		refused.Fields)

	cmd, data := commandFor("acme/pupil/ada", "", enrol)
	cmd.CausationID = "acme/tally/n/1"
	reaction, err := c.pub.Do(c.context(time.Minute), cmd, cmd.Aggregate, codec.ContentTypeProtobuf, data)
	require.NoError(t, err)
	require.Equal(t, event.Accepted, reaction.Kind, reaction.Message)
}
