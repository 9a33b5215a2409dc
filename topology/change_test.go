package topology

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/devserver/kafkaserver"
)

// withForbiddenSettings returns the topology of a cluster whose policy rejects every request that names one of the
// settings.
func withForbiddenSettings(t *testing.T, forbids ...string) *Topology {
	cluster, client := startControlled(t)
	cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.CreateTopicsRequest)
		resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		rejected := false
		for _, topic := range req.Topics {
			rejected = rejected || slices.ContainsFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool {
				return slices.Contains(forbids, c.Name)
			})
			resp.Topics = append(resp.Topics, kmsg.CreateTopicsResponseTopic{
				Topic:        topic.Topic,
				ErrorCode:    kerr.PolicyViolation.Code,
				ErrorMessage: new("not here"),
			})
		}

		return resp, nil, rejected
	})
	cluster.ControlKey(kmsg.IncrementalAlterConfigs.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		of := r.(*kmsg.IncrementalAlterConfigsRequest).Resources[0]
		resp := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
		resp.Resources = []kmsg.IncrementalAlterConfigsResponseResource{
			{ResourceType: of.ResourceType, ResourceName: of.ResourceName, ErrorCode: kerr.PolicyViolation.Code},
		}
		return resp, nil, slices.Contains(forbids, of.Configs[0].Name)
	})
	return New(client, singleBroker, []string{"order"})
}

// startControlled returns a cluster whose responses a test can replace, and its client.
func startControlled(t *testing.T) (*kfake.Cluster, *kgo.Client) {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	kafkaserver.LimitByPartition(cluster)

	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return cluster, client
}

func TestApplyWaitsForTheQuotaOfNewPartitions(t *testing.T) {
	cluster, client := startControlled(t)
	throttled := 0
	cluster.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		req := r.(*kmsg.CreateTopicsRequest)
		resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
		resp.ThrottleMillis = 10
		for _, topic := range req.Topics {
			result := kmsg.CreateTopicsResponseTopic{Topic: topic.Topic, ErrorCode: kerr.ThrottlingQuotaExceeded.Code}
			resp.Topics = append(resp.Topics, result)
		}

		throttled++
		return resp, nil, req.ValidateOnly || throttled <= len(optionalSettings)+2
	})

	top := New(client, singleBroker, []string{"order"})
	plan, err := top.Plan(testContext(t))
	require.NoError(t, err)
	require.NoError(t, top.CheckCreatable(testContext(t), "shop", plan))

	apply(t, top)
	findings, err := top.Verify(testContext(t))
	require.NoError(t, err)
	require.Empty(t, findings)
}

// If the cluster forbids a setting, the topics are created without it. That is a problem only if the broker's default
// is unsafe.
func TestForbiddenSettings(t *testing.T) {
	for setting, c := range map[string]struct {
		problems []string // the topics
		notes    int
	}{
		uncleanElection: {},
		minISR:          {},
		retentionBytes:  {}, // the default is right
		timestampType:   {problems: []string{"cqrsflow.order.commands"}, notes: 4},
		retentionMS:     {problems: []string{"cqrsflow.order.events"}, notes: 2},
	} {
		t.Run(setting, func(t *testing.T) {
			top := withForbiddenSettings(t, setting)
			p := apply(t, top)
			var problems []string
			for _, f := range p.Problems {
				if f.Level == Problem {
					problems = append(problems, f.Topic)
				}
			}

			if !slices.Equal(problems, c.problems) || len(p.Problems) != len(problems)+c.notes {
				t.Errorf("got %v, want problems for %v and %d notes", p.Problems, c.problems, c.notes)
			}

			if i := slices.IndexFunc(p.Changes, func(c Change) bool {
				return strings.Contains(c.String(), setting)
			}); i >= 0 {
				t.Errorf("the plan reports a forbidden change as applied: %s", p.Changes[i])
			}

			if _, err := top.Check(testContext(t)); (err != nil) != (len(c.problems) > 0) {
				t.Errorf("a role's check: %v", err)
			}
		})
	}
}

func TestTopicsThatCannotBeCreatedAtAll(t *testing.T) {
	top := withForbiddenSettings(t, cleanupPolicy)
	p, err := top.Plan(testContext(t))
	if err != nil {
		t.Fatal(err)
	}

	checkError(t, top.CheckCreatable(testContext(t), "shop", p), event.ErrConfig, "POLICY_VIOLATION", "not here")
}
