package processor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/cqrsflow/cqrsflow/decider"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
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
