package admin

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
	"github.com/cqrsflow/cqrsflow/topology"
)

func TestReadEnds(t *testing.T) {
	events := topology.TopicsOf("", "order").Events

	t.Run("a partition without an end does not look empty", func(t *testing.T) {
		kafka := logtest.New(t, 2, "order")
		kafka.Cluster.Fault(kfake.Fault{
			Keys:       []kmsg.Key{kmsg.ListOffsets},
			Topic:      events,
			Partitions: []int32{1},
			Err:        kerr.UnknownServerError,
			Count:      -1,
		})
		m := &Measurement{admin: &Admin{Logs: []string{"order"}, Kafka: kadm.NewClient(kafka.Admin)}}
		err := m.readEnds(t.Context())
		require.ErrorIs(t, err, event.ErrUnavailable)
		assert.ErrorContains(t, err, events+"/1")
	})
	t.Run("a missing topic does not hide the other topics", func(t *testing.T) {
		kafka := logtest.New(t, 2, "order")
		m := &Measurement{admin: &Admin{Logs: []string{"order", "deleted"}, Kafka: kadm.NewClient(kafka.Admin)}}
		require.NoError(t, m.readEnds(t.Context()))
		assert.Len(t, m.Ends[events], 2)
	})
}
