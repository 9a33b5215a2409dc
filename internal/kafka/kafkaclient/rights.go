package kafkaclient

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OperationsUnknown is the value of a field with authorized operations (KIP-430) if the brokers did not report them.
const OperationsUnknown = math.MinInt32

// HasClusterRights reports whether the client's Kafka user may read the topics of the transaction and group
// coordinators, and may write transaction markers. A permission that the brokers do not report counts as granted.
func HasClusterRights(ctx context.Context, client *kgo.Client) (bool, error) {
	topics, err := DescribeTopics(ctx, client, "__transaction_state", "__consumer_offsets")
	if err != nil {
		return false, fmt.Errorf("query the permissions on the coordinators' topics: %w", err)
	}

	for _, topic := range topics.Topics {
		hidden := topic.ErrorCode == kerr.TopicAuthorizationFailed.Code
		if hidden || topic.ErrorCode == 0 && LacksAll(topic.AuthorizedOperations, 1<<kmsg.ACLOperationRead) {
			return false, nil
		}
	}

	clusterReq := kmsg.NewPtrDescribeClusterRequest()
	clusterReq.IncludeClusterAuthorizedOperations = true
	cluster, err := clusterReq.RequestWith(ctx, client)
	if err != nil {
		return false, fmt.Errorf("query the permissions on the cluster: %w", err)
	}

	// Either of these two permissions is enough.
	const writeMarkers = 1<<kmsg.ACLOperationAlter | 1<<kmsg.ACLOperationClusterAction
	return cluster.ErrorCode == 0 && !LacksAll(cluster.ClusterAuthorizedOperations, writeMarkers), nil
}

// LacksAll reports whether the authorized operations are known to contain none of the wanted ones. Both are bit sets.
func LacksAll(authorized, wanted int32) bool {
	return authorized != OperationsUnknown && authorized&wanted == 0
}

// DescribeTopics requests the metadata of topics, with the operations that the Kafka user may perform on them
// (KIP-430). It creates no topic.
func DescribeTopics(ctx context.Context, client *kgo.Client, names ...string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}

	return req.RequestWith(ctx, client)
}
