//go:build integration || full

package clients_test

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

const (
	// partitions is not a power of two, so that a partitioner also fails if it only mishandles the sign of the hash.
	partitions = 5
	// orderCount is the number of commands of each client, each with another key.
	orderCount = 200
	replyTopic = "dev.replies"
)

// language is a folder of docs/examples/clients.
type language struct {
	folder string
	// needsFull is true if the programs need Node.js or Maven, which .ci/run does not require.
	needsFull bool
	// install gets the dependencies, and returns the command that takes one of the programs as its next argument.
	install  func(t *testing.T, w workspace) []string
	programs []string
}

var languages = []language{
	{folder: "go", install: installGo, programs: []string{"./franz-go", "./sarama", "./kafka-go"}},
	{folder: "python", install: installPython, programs: []string{"place.py", "place_cloudevents.py"}},
	{folder: "node", needsFull: true, install: installNode, programs: []string{"place.js"}},
	{folder: "java", needsFull: true, install: installJava, programs: []string{"Place"}},
}

func installGo(*testing.T, workspace) []string { return []string{"go", "run"} }

func installPython(t *testing.T, w workspace) []string {
	harness.RequirePrograms(t, "python3")
	return []string{harness.Virtualenv(t, filepath.Join(w.dir, "requirements.txt"))}
}

func installNode(t *testing.T, w workspace) []string {
	harness.RequirePrograms(t, "node", "npm")
	w.run(t, "npm", "install", "--no-audit", "--no-fund")
	return []string{"node"}
}

func installJava(t *testing.T, w workspace) []string {
	harness.RequirePrograms(t, "java", "mvn")
	w.run(t, "mvn", "-q", "-B", "compile", "dependency:copy-dependencies")
	return []string{"java", "-cp", "target/classes:target/dependency/*"}
}

// Each client of docs/guides/kafka-clients.md publishes unsigned commands to the embedded broker, and reads the
// replies.
func TestKafkaClientsOnDev(t *testing.T) {
	dev := harness.NewDev(t, "--replies-topics", "dev="+replyTopic, fmt.Sprint("--log-partitions=order=", partitions))
	checkClients(t, dev.Start(t))
	dev.Stop(t)
}

// The same programs work with a trusted topic on a real Kafka.
func TestKafkaClientsOnKafka(t *testing.T) {
	testmode.RequireFull(t)
	containers.Require(t)
	servers := harness.Servers{
		Brokers:  strings.Join(containers.Kafka(t).Brokers, ","),
		Postgres: containers.Postgres(t).URL,
	}
	system := harness.NewSystemWithoutTopics(t, "clients", servers,
		"CQRSFLOW_PREFIX=cqrsflow", // the programs name their topics
		"CQRSFLOW_POLICY_MODE=enforce",
		"CQRSFLOW_PRINCIPAL_KEYS=a:"+base64.StdEncoding.EncodeToString(make([]byte, 32)),
		"CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS=order;service=dev;roles=clerk",
		"CQRSFLOW_REPLIES_TOPICS=dev="+replyTopic,
		fmt.Sprint("CQRSFLOW_LOG_PARTITIONS=order=", partitions))
	system.Must(t, "topology", "apply")
	require.NoError(t, foreigntopic.CreateForDevelopment(t.Context(), system.Kafka(t), replyTopic, 1))
	system.Serve(t, "command,project").AwaitReady(t)

	checkClients(t, system.Target)
}

func checkClients(t *testing.T, target harness.Target) {
	for _, lang := range languages {
		t.Run(lang.folder, func(t *testing.T) {
			if lang.needsFull {
				testmode.RequireFull(t)
			}

			w := copyExample(t, "clients/"+lang.folder)
			launcher := lang.install(t, w)
			for _, program := range lang.programs {
				t.Run(filepath.Base(program), func(t *testing.T) {
					checkProgram(t, w, slices.Concat(launcher, []string{program, target.Seeds()[0]}))
				})
			}
		})
	}

	// This also protects KafkaJS in the runs that leave it out.
	t.Run("replies are not compressed", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
		defer cancel()
		fetches := target.Kafka(t, kgo.ConsumeTopics(replyTopic)).PollFetches(ctx)
		require.NoError(t, fetches.Err())

		for _, reply := range fetches.Records() {
			require.Zero(t, reply.Attrs.CompressionType(), "the codec of the reply at offset %d", reply.Offset)
		}
	})
}

// checkProgram runs a command that takes order IDs as its further arguments.
func checkProgram(t *testing.T, w workspace, command []string) {
	orders := make([]string, orderCount)
	prefix := rand.Text()
	for i := range orders {
		orders[i] = fmt.Sprint(prefix, "-", i)
	}

	output := w.run(t, slices.Concat(command, orders)...)
	used := requireReplies(t, output, orders, "accepted")
	require.Len(t, used, partitions, "the commands must be spread over all partitions")

	// The second run must print its own reply, and not the earlier one for that order.
	output = w.run(t, slices.Concat(command, orders[:1])...)
	requireReplies(t, output, orders[:1], "rejected order_already_placed")
}

// requireReplies checks that a program has printed one reply for each order, with the wanted outcome and code. It
// returns the partitions of the commands.
func requireReplies(t *testing.T, output string, orders []string, want string) map[int]bool {
	t.Helper()
	var streams []string
	results := map[string]int{}
	used := map[int]bool{}
	for line := range strings.Lines(output) {
		var reply struct {
			Stream, Outcome, Code string
			Partition             int
		}
		require.NoError(t, json.Unmarshal([]byte(line), &reply), "this line is not a reply: %s", line)

		streams = append(streams, reply.Stream)
		results[strings.TrimSpace(reply.Outcome+" "+reply.Code)]++
		used[reply.Partition] = true
	}

	require.Equal(t, map[string]int{want: len(orders)}, results, "the outcomes of the replies")
	require.ElementsMatch(t, orders, streams, "the streams of the replies")
	return used
}
