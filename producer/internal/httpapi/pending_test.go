package httpapi_test

import (
	"log/slog"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/testkit/apitest"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The response is 202 only once Kafka has the command. One that is still waiting to be sent may be dropped.
func TestAcceptedOnceKafkaHasIt(t *testing.T) {
	var leaderless atomic.Bool
	f := apitest.New(t, func(c *apitest.Setup) { c.Commands = runPublisher(t, &leaderless) })
	place := func(id string) apitest.Reply {
		return f.Do(http.MethodPost, "/v1/orders/"+id+"/place", apitest.PlaceBody, "Prefer", "respond-async, wait=1")
	}
	if r := place("o1").Want(202); r.Header.Get("Location") == "" {
		t.Errorf("no Location: %v", r.Header)
	}

	leaderless.Store(true)
	if p := place("o2").Want(504).Problem(); p.Code != api.CodeUnknownOutcome || p.CommandID == "" {
		t.Errorf("the problem is %+v", p)
	}
}

// runPublisher runs a Publisher whose commands are never decided. While the partition has no leader, Kafka accepts
// none.
func runPublisher(t *testing.T, leaderless *atomic.Bool) *producerserver.Publisher {
	t.Helper()
	names := topology.TopicsOf(topology.DefaultPrefix, "order")
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, names.Commands, names.Outcomes))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if !leaderless.Load() {
			return nil, nil, false
		}

		return leaderGone(r.(*kmsg.ProduceRequest)), nil, true
	})
	p, err := producerserver.NewPublisher(t.Context(), producerserver.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(cluster.ListenAddrs()...)},
		Aggregates: []string{"order"},
		Logger:     slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func leaderGone(r *kmsg.ProduceRequest) *kmsg.ProduceResponse {
	resp := r.ResponseKind().(*kmsg.ProduceResponse)
	for _, topic := range r.Topics {
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
		for _, p := range topic.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition = p.Partition
			rp.ErrorCode = kerr.NotLeaderForPartition.Code
			rt.Partitions = append(rt.Partitions, rp)
		}

		resp.Topics = append(resp.Topics, rt)
	}

	return resp
}
