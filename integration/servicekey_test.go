//go:build integration || full

package integration_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/access/signature"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// The publishers in docs/examples/publisher send commands with a service key, as docs/guides/service-authentication.md
// explains.
func TestServiceKeyPublishers(t *testing.T) {
	testmode.RequireFull(t)
	serviceKey := "billing-1:" + base64.StdEncoding.EncodeToString([]byte("only the service billing has this"))
	const replyTopic = "billing.replies"
	system := harness.OnContainers(t,
		"CQRSFLOW_REPLIES_TOPICS=billing="+replyTopic,
		"CQRSFLOW_POLICY_MODE=enforce",
		"CQRSFLOW_PRINCIPAL_KEYS=a:"+base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"CQRSFLOW_PRINCIPAL_SERVICE_KEYS="+serviceKey+";service=billing;roles=clerk")
	require.NoError(t, foreigntopic.CreateForDevelopment(t.Context(), system.Kafka(t), replyTopic, 2))
	system.Serve(t, "command,project,api").AwaitReady(t)

	example := t.TempDir()
	require.NoError(t, os.CopyFS(example, os.DirFS("../docs/examples/publisher")))
	try := func(replyTopic, program string, args ...string) ([]byte, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = example
		cmd.Env = append(os.Environ(), "SERVICE_KEY="+serviceKey, "REPLY_TOPIC="+replyTopic, "LC_ALL=C.UTF-8")
		return cmd.CombinedOutput()
	}
	run := func(t *testing.T, program string, args ...string) {
		t.Helper()
		output, err := try("", program, args...)
		require.NoError(t, err, "%s", output)
	}

	// placeOrders uses several streams, so that a wrong partitioner cannot pass by chance.
	placeOrders := func(t *testing.T, prefix, program string, args ...string) {
		body := strings.Replace(placeByAda, "Blue Train", "Café", 1)
		topic := system.Topic("order.commands")
		for i := range 4 {
			stream := fmt.Sprint(prefix, i)
			command := []string{system.Brokers, topic, stream, "order.v1.PlaceOrder", "1", body}
			output, err := try(replyTopic, program, slices.Concat(args, command)...)
			require.NoError(t, err, "%s", output)
			require.Regexp(t, `"outcome": ?"accepted"`, string(output))
			poll.Eventually(t, harness.Timeout, "the event of "+stream, func() error {
				history := system.Do(t, http.MethodGet, "/v1/orders/"+stream+"/events", "")
				if !strings.Contains(string(history.Body), `"service:billing"`) {
					return fmt.Errorf("the history is %s", history)
				}

				return nil
			})
		}

		ship := []string{system.Brokers, topic, prefix + "0", "order.v1.ShipOrder", "2", "{}"}
		output, err := try(replyTopic, program, slices.Concat(args, ship)...)
		require.Error(t, err, "%s", output)
		require.Contains(t, string(output), "order_not_paid")
	}

	// The shop has no consistency boundary, so signInBoundary parses and verifies the record as the processor would.
	signInBoundary := func(t *testing.T, name, program string, args ...string) {
		topic := system.Topic(name + ".commands")
		client, err := kgo.NewClient(kgo.SeedBrokers(system.Brokers), kgo.ConsumeTopics(topic))
		require.NoError(t, err)
		defer client.Close()

		ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
		defer cancel()
		_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, topic)
		require.NoError(t, err)

		services, err := signature.ParseServices(serviceKey+";service=billing", nil)
		require.NoError(t, err)

		command := []string{system.Brokers, topic, "*/wallet/k1:w:1", "wallet.v1.TopUp", "1", "{}"}
		for wantKey, flags := range map[string][]string{"*": nil, "*/k1": {"--keyed"}} {
			run(t, program, slices.Concat(args, command, flags)...)
			records := client.PollRecords(ctx, 1).Records()
			require.Len(t, records, 1)
			require.Equal(t, wantKey, string(records[0].Key))

			parsed, contentType, err := record.ParseCommand(records[0], name, true, new(record.Names))
			require.NoError(t, err)
			_, err = services.Verify(topic, &parsed, contentType, records[0].Value, time.Now())
			require.NoError(t, err)
		}
	}

	t.Run("Python", func(t *testing.T) {
		python := harness.Virtualenv(t, filepath.Join(example, "requirements.txt"))
		placeOrders(t, "python-", python, "publish.py")
		signInBoundary(t, "python", python, "publish.py")
	})

	t.Run("Java", func(t *testing.T) {
		run(t, "mvn", "-q", "-B", "compile", "dependency:copy-dependencies")
		args := []string{"-cp", "target/classes:target/dependency/*", "Publish"}
		placeOrders(t, "java-", "java", args...)
		signInBoundary(t, "java", "java", args...)
	})

	t.Run("the key is useless over HTTP", func(t *testing.T) {
		const path = "/v1/orders"
		keys, err := signature.ParseKeyring(serviceKey)
		require.NoError(t, err)

		admin := principal.Principal{Kind: principal.User, ID: "root", Roles: []string{"admin"}}
		forged, err := keys.SignRequest(admin, http.MethodGet, path, time.Now().Add(time.Minute))
		require.NoError(t, err)

		for header, value := range map[string]string{
			signature.RequestHeader: forged,
			"Authorization":         "Bearer " + serviceKey,
		} {
			response, err := harness.Request(t.Context(), http.MethodGet, system.API+path, "",
				"Authorization: ", header+": "+value)
			require.NoError(t, err)
			require.Equal(t, http.StatusUnauthorized, response.Status, header)
		}
	})
}
