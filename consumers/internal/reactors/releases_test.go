package reactors_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

// A release that ignored the field could pay too much.
func TestAReactorWaitsAtAnUnknownField(t *testing.T) {
	t.Parallel()
	body, err := proto.Marshal(paid("o-1", "c-1").Events[0])
	require.NoError(t, err)
	body = protowire.AppendVarint(protowire.AppendTag(body, 77, protowire.VarintType), 90)

	log := logtest.New(t, 1, "order", "customer")
	log.Append(t, "order", logtest.Raw("o-1", "order.v1.OrderPaid", body))
	cfg := config(t, log)
	cfg.BeginAt = consumers.Start
	r, _ := start(t, cfg)
	awaitReason(t, r, "field 77 of order.v1.OrderPaid")
	assert.Empty(t, commands(t, log))
	assert.Zero(t, r.Status().DeadLetteredEvents)
}
