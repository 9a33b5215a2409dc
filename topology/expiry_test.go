package topology

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
)

// Any setting that lets Kafka delete events is reported, and makes Check fail.
func TestEventsThatWouldExpire(t *testing.T) {
	for setting, value := range map[string]string{
		retentionMS:    "604800000",
		retentionBytes: "1000000",
		cleanupPolicy:  "compact",
	} {
		client, top := appliedTopology(t, singleBroker, "order")
		if found, err := top.FindExpiring(testContext(t)); len(found) > 0 || err != nil {
			t.Fatalf("new topics: %v, %v", found, err)
		}

		events := TopicsOf("", "order").Events
		if _, err := kadm.NewClient(client).AlterTopicConfigs(testContext(t),
			[]kadm.AlterConfig{{Name: setting, Value: &value}}, events); err != nil {
			t.Fatal(err)
		}

		if found, err := top.FindExpiring(testContext(t)); len(found) != 1 || found[0].Setting != setting ||
			err != nil {
			t.Errorf("with %s=%s: %v, %v", setting, value, found, err)
		}

		checkFails(t, top, event.ErrConfig, setting, events)
	}
}
