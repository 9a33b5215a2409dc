//go:build integration || full

package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	"github.com/cqrsflow/cqrsflow/topology"
)

// skipCommands publishes commands to a system without a processor, and moves the processors' offset past them.
func skipCommands(t *testing.T, brokers string, keys ...string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers), kgo.DefaultProduceTopic("skipped.order.commands"))
	require.NoError(t, err)
	defer client.Close()

	var records []*kgo.Record
	for _, key := range keys {
		rec := kgo.KeyStringRecord(key, `{"text":"a secret"}`)
		rec.Headers = []kgo.RecordHeader{{Key: "ce_type", Value: []byte("order.v1.\x1b[2J\nAnnotate")}}
		records = append(records, rec)
	}

	require.NoError(t, client.ProduceSync(t.Context(), records...).FirstErr())
	last := records[len(records)-1]
	var offsets kadm.Offsets
	offsets.AddOffset(last.Topic, last.Partition, last.Offset+1, -1)
	group := topology.ProcessorGroup("skipped")
	require.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
}

func TestVerifyListsLostCommands(t *testing.T) {
	t.Parallel()
	const count = 1002
	var keys []string
	for i := range count {
		keys = append(keys, fmt.Sprint("o-", i))
	}

	d := startDev(t, t.TempDir())
	d.await("Ctrl-C stops")
	dev := d.file()
	onlyKafka := []string{
		"CQRSFLOW_PREFIX=skipped", "CQRSFLOW_KAFKA_BROKERS=" + dev.Kafka, "CQRSFLOW_PARTITIONS=1",
		"CQRSFLOW_REPLICATION=1", "CQRSFLOW_BY=on-call",
	}
	environ := append([]string{"CQRSFLOW_POSTGRES_URL=" + dev.Postgres}, onlyKafka...)
	run := func(wantCode int, environ []string, args ...string) string {
		t.Helper()
		code, out, errs := runCLI(t, "", environ, args...)
		require.Equal(t, wantCode, code, "%s%s", out, errs)
		assert.NotContains(t, out+errs, "a secret")
		assert.NotContains(t, out+errs, "\x1b")
		return out
	}
	run(0, environ, "topology", "apply")
	skipCommands(t, dev.Kafka, keys...)
	startServe(t, environ)

	summary := run(1, environ, "verify")
	assert.Regexp(t, `skipped.order.commands +0 +7 +0-7 +order/o-7 +order.v1.\\u001b\[2J Annotate +20`, summary)
	assert.Contains(t, summary, "… and 2 more")
	assert.Contains(t, summary, "PROJECTION", "the read models are compared nevertheless")
	assert.Equal(t, count, strings.Count(run(1, onlyKafka, "verify", "--commands"), "skipped.order.commands"))

	list := func() *audit.CommandReport {
		var result verification
		require.NoError(t, json.Unmarshal([]byte(run(1, onlyKafka, "verify", "--commands", "--json")), &result))
		return result.Commands
	}
	before := list()
	require.Len(t, before.Lost, count)

	run(1, environ, "publish", "order/o-7", "annotate", `{"text":"again"}`, "--id", "0-7") // the order does not exist
	after := list()
	require.Len(t, after.Lost, count-1)

	run(1, onlyKafka, "verify", "--acknowledge", before.Checksum, "--reason", "test orders")
	run(2, onlyKafka, "verify", "--acknowledge", after.Checksum)
	run(2, environ, "verify", "--commands", "--heal")
	assert.Contains(t, run(0, onlyKafka, "verify", "--acknowledge", after.Checksum, "--reason", "test orders"),
		"Acknowledged 1001 commands")
	summary = run(0, environ, "verify")
	assert.Contains(t, summary, "0 without an outcome")
	assert.Contains(t, summary, "the last acknowledged one")
}
