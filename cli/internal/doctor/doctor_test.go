package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/topology"
)

func TestDoctorCountsTheSharedTopics(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	orders := topology.New(client, topology.Config{Prefix: "shop", Partitions: 1, Replication: 1}, []string{"order"})

	err = checkTopics(t.Context(), orders, "ANONYMOUS", &Diagnosis{})

	missing := append(topology.TopicsOf("shop", "order").All(), topology.SchemasTopic("shop"),
		topology.ConsumersTopic("shop"), topology.OperationsTopic("shop"))
	require.ErrorContains(t, err, fmt.Sprint(len(missing), " topics do not exist"))
}
