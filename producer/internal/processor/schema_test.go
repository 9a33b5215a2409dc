package processor

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire"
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
