package topology

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// applyWithKeys creates all topics of a log with personal data, and the shared topics.
func applyWithKeys(t *testing.T, forbidden ...string) (*Topology, Plan) {
	t.Helper()
	cfg := singleBroker
	cfg.Personal = []string{"order"}
	top := New(withForbiddenSettings(t, forbidden...).client, cfg, []string{"order"})

	plan, err := top.Plan(testContext(t))
	require.NoError(t, err)
	require.NoError(t, top.PlanSharedTopics(testContext(t), &plan))
	require.NoError(t, top.Apply(testContext(t), &plan))
	return top, plan
}

func TestAForbiddenSettingDoesNotCostTheKeysTopicAnother(t *testing.T) {
	top, _ := applyWithKeys(t, uncleanElection)

	lifetimes, err := top.Lifetimes(testContext(t))
	require.NoError(t, err)
	assert.Equal(t, lifetimes["cqrsflow.order.commands"], lifetimes["cqrsflow.keys"])
}

func TestAForbiddenSegmentAgeOfTheKeysTopicIsANote(t *testing.T) {
	_, plan := applyWithKeys(t, segmentMS)

	levels := map[string]Level{}
	for _, finding := range plan.Problems {
		levels[finding.Topic] = finding.Level
	}

	assert.Equal(t, Note, levels["cqrsflow.keys"])
}

func TestVerifyChecksTheSharedTopics(t *testing.T) {
	top, _ := applyWithKeys(t)
	unclean := kadm.AlterConfig{Op: kadm.SetConfig, Name: uncleanElection, Value: new("true")}
	require.NoError(t, top.alterSetting(testContext(t), "cqrsflow.keys", unclean))

	findings, err := top.Verify(testContext(t))
	require.NoError(t, err)
	require.Len(t, findings, 1)
	assert.Equal(t, Problem, findings[0].Level)
	assert.Equal(t, "cqrsflow.keys", findings[0].Topic)
}
