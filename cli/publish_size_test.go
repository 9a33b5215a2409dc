//go:build integration || full

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPublishSendsCommandsUpToTheSizeOfEvents(t *testing.T) {
	t.Parallel()
	system := newTestSystem(t, shop())
	system.environ = append(system.environ, "CQRSFLOW_PROCESSOR_EVENT_BYTES=2MiB")
	system.run(0, "topology", "apply")
	client, err := kgo.NewClient(kgo.SeedBrokers(system.cluster.ListenAddrs()...))
	require.NoError(t, err)
	defer client.Close()
	limit := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("4000000")}}
	_, err = kadm.NewClient(client).AlterTopicConfigs(t.Context(), limit, "cqrsflow.order.commands")
	require.NoError(t, err)
	body := filepath.Join(t.TempDir(), "body.json")
	require.NoError(t, os.WriteFile(body, []byte(`{"text": "`+strings.Repeat("x", 1_500_000)+`"}`), 0o600))

	system.run(0, "publish", "order/o-1", "annotate", "@"+body, "--wait", "0s")
}
