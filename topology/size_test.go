package topology

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

func TestTheSizeLimitsOfTopicsAreCompared(t *testing.T) {
	t.Parallel()
	cfg := singleBroker
	cfg.EventBytes = 900 << 10
	top := New(startCluster(t), cfg, []string{"order"})
	apply(t, top)
	limit := kadm.AlterConfig{Op: kadm.SetConfig, Name: maxMessageBytes, Value: new("262144")}
	require.NoError(t, top.alterSetting(testContext(t), "cqrsflow.order.outcomes", limit))

	findings, err := top.Verify(testContext(t))
	require.NoError(t, err)
	require.Len(t, findings, 1, "the other topics have Kafka's default")
	require.Contains(t, findings[0].String(), "problem: max.message.bytes of topic cqrsflow.order.outcomes is 262144")
	require.Equal(t, "987136", findings[0].Want)

	actual, err := top.Check(testContext(t))
	require.NoError(t, err)
	require.Equal(t, findings, actual["order"].TooSmall)
}
