package embedded

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Data with another prefix is reported as a configuration error, so that it is not mistaken for lost data.
func TestDataWithAnotherPrefix(t *testing.T) {
	for name, tc := range map[string]struct {
		topics []string
		want   string
	}{
		"no data":         {nil, ""},
		"the same prefix": {[]string{"team.shop.order.events", "elsewhere.order.events"}, ""},
		"another prefix": {
			[]string{"old.shop.order.events", "old.shop.order.commands"},
			"the data in /data has the prefix old.shop, not team.shop: set prefix (",
		},
		"topics of other programs": {[]string{"events", "mails"}, ""},
	} {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, tc.topics...))
		if err != nil {
			t.Fatal(err)
		}
		defer cluster.Close()
		cfg := &config.Settings{General: config.General{Prefix: "team.shop", Data: "/data"}}
		cfg.Kafka.Brokers = cluster.ListenAddrs()
		switch err := checkPrefix(t.Context(), cfg); {
		case tc.want == "" && err != nil, tc.want != "" &&
			(!errors.Is(err, event.ErrConfig) || !strings.Contains(err.Error(), tc.want)):
			t.Errorf("%s: got %v, want an error only for another prefix", name, err)
		}
	}
}
