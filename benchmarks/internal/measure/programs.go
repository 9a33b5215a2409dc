package measure

import (
	"cmp"
	"context"
	"crypto/rand"
	_ "embed"
	"encoding/base64"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// program describes how to run one of the compared programs.
type program struct {
	name          string
	partitions    int
	isExactlyOnce bool
	isJVM         bool
	// prepare creates the topics and the tables that the program needs.
	prepare func(context.Context, *pipeline) (layout, error)
	// commandLines returns the arguments of its processes, by name.
	commandLines func(*pipeline) map[string][]string
}

// layout names the topics and the tables of a running program.
type layout struct {
	// commandsTopic is empty for the table of events, which takes commands only over HTTP.
	commandsTopic, eventsTopic string
	// snapshotsTopic is empty for the peers, which publish their states together with their events.
	snapshotsTopic string
	// list has the columns id and version. orders has the same rows, and also customer, status and total.
	list, orders string
	// history has the column stream. streamFilter is the condition with which its primary key finds a stream.
	history, streamFilter string
}

// allPrograms are in the order of the first round. Kafka Streams comes first, so that its warm-up also warms new
// brokers for the backlogs.
var allPrograms = []*program{
	{
		name: results.KafkaStreams, partitions: 2, isExactlyOnce: true, isJVM: true,
		prepare: preparePeer("states", "delete"), commandLines: streamsCommandLines,
	},
	{
		name: results.Cqrsflow, partitions: 2, isExactlyOnce: true,
		prepare: prepareCqrsflow, commandLines: cqrsflowCommandLines,
	},
	// Watermill handles one message per partition at a time, so it needs more partitions than the others.
	{name: results.Watermill, partitions: 16, prepare: preparePeer("", ""), commandLines: goPeerCommandLines},
	{name: results.Sarama, partitions: 2, prepare: preparePeer("table", "compact"), commandLines: goPeerCommandLines},
}

// Programs returns the names of all programs.
func Programs() []string {
	var names []string
	for _, p := range allPrograms {
		names = append(names, p.name)
	}

	return names
}

// programs returns the selected programs.
func (b *bench) programs() []*program {
	return slices.DeleteFunc(slices.Clone(allPrograms), func(p *program) bool {
		return !slices.Contains(b.Programs, p.name)
	})
}

// exactlyOnce returns the selected programs that use transactions.
func (b *bench) exactlyOnce() []*program {
	return slices.DeleteFunc(b.programs(), func(p *program) bool { return !p.isExactlyOnce })
}

// flags returns the settings that the user has added for a program.
func (b *bench) flags(p *program) []string {
	return map[string][]string{results.Cqrsflow: b.CqrsflowFlags, results.KafkaStreams: b.StreamsSettings}[p.name]
}

// environment returns the variables for a process of cqrsflow. It omits the user's other settings of cqrsflow, so that
// the defaults are measured.
func (s *servers) environment(postgres *url.URL) []string {
	inherited := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CQRSFLOW_") })
	return append(inherited,
		"CQRSFLOW_KAFKA_BROKERS="+s.brokers,
		"CQRSFLOW_POSTGRES_URL="+postgres.String(),
		"CQRSFLOW_REPLICATION="+strconv.Itoa(s.replication))
}

func prepareCqrsflow(ctx context.Context, p *pipeline) (layout, error) {
	p.trustTopic("order")
	return prepareAnyCqrsflow(ctx, p)
}

// trustTopic accepts the commands of an ordinary Kafka client. Policies decide whether its service may send them.
func (p *pipeline) trustTopic(aggregate string) {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // never fails
	p.environ = append(p.environ,
		"CQRSFLOW_PRINCIPAL_KEYS=bench:"+base64.StdEncoding.EncodeToString(key),
		"CQRSFLOW_PRINCIPAL_TRUSTED_TOPICS="+aggregate+";service=bench;roles=clerk")
}

// useCqrsflow adds the settings that every process of cqrsflow needs.
func (p *pipeline) useCqrsflow() {
	p.environ = append(p.environ,
		"CQRSFLOW_PREFIX="+p.prefix,
		"CQRSFLOW_DATA="+p.dir,
		"CQRSFLOW_OPS_ADDR=127.0.0.1:0",
		"CQRSFLOW_START_WAIT=1m")
}

// prepareAnyCqrsflow prepares everything except for access control.
func prepareAnyCqrsflow(ctx context.Context, p *pipeline) (layout, error) {
	p.useCqrsflow()
	schema := p.schemaPrefix()
	return layout{
		commandsTopic:  p.prefix + ".order.commands",
		eventsTopic:    p.prefix + ".order.events",
		snapshotsTopic: p.prefix + ".order.snapshots",
		list:           schema + "_orders_v1.states",
		orders:         schema + "_views.orders",
		history:        schema + "_history_v1.events",
		streamFilter:   "aggregate = 'order'",
	}, p.applyTopology(ctx)
}

// cqrsflowExecutable is built from internal/testkit/benchorders.
const cqrsflowExecutable = "benchorders"

func (p *pipeline) applyTopology(ctx context.Context) error {
	return p.runCqrsflow(ctx, cqrsflowExecutable, "topology", "apply")
}

// runCqrsflow runs a subcommand of an application.
func (p *pipeline) runCqrsflow(ctx context.Context, executable string, args ...string) error {
	if text, err := p.command(ctx, slices.Insert(args, 0, p.built(executable))...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", args[0], args[1], err, text)
	}

	return nil
}

// serve returns the command line of a process of cqrsflow.
func (p *pipeline) serve(roles string, flags ...string) []string {
	return slices.Concat([]string{p.built(cqrsflowExecutable), "serve", "--roles", roles}, flags, p.CqrsflowFlags)
}

// cqrsflowCommandLines runs each role in a separate process, as the Helm chart does.
func cqrsflowCommandLines(p *pipeline) map[string][]string {
	return map[string][]string{"command": p.serve("command"), "project": p.serve("project")}
}

// peerList is the table of orders of all peers.
const peerList = "peer.orders"

//go:embed peer_tables.sql
var peerTables string

// preparePeer returns the function that prepares a peer. stateTopic is empty if the peer does not publish its states.
func preparePeer(stateTopic, statePolicy string) func(context.Context, *pipeline) (layout, error) {
	return func(ctx context.Context, p *pipeline) (layout, error) {
		topics := map[string]map[string]*string{
			"commands": {"message.timestamp.type": new("LogAppendTime")}, // as in cqrsflow
			"events":   nil,
			"outcomes": nil,
		}
		if stateTopic != "" {
			topics[stateTopic] = map[string]*string{"cleanup.policy": &statePolicy}
		}

		for kind, settings := range topics {
			if err := p.createPeerTopic(ctx, kind, settings); err != nil {
				return layout{}, err
			}
		}

		_, err := p.db.Exec(ctx, peerTables)
		return p.peerLayout(), err
	}
}

func (p *pipeline) createPeerTopic(ctx context.Context, kind string, settings map[string]*string) error {
	topic := p.prefix + "-" + kind
	partitions, replicas := int32(p.program.partitions), int16(p.servers.replication)
	if _, err := p.servers.admin.CreateTopic(ctx, partitions, replicas, settings, topic); err != nil {
		return fmt.Errorf("create the topic %s: %w", topic, err)
	}

	// The peers do not wait until the partitions have leaders.
	return awaitServer(ctx, "the topic "+topic, func(ctx context.Context) error {
		ends, err := p.servers.admin.ListEndOffsets(ctx, topic)
		return cmp.Or(err, ends.Error())
	})
}

func (p *pipeline) peerLayout() layout {
	return layout{
		commandsTopic: p.prefix + "-commands",
		eventsTopic:   p.prefix + "-events",
		list:          peerList,
		orders:        peerList,
		history:       "peer.events",
		streamFilter:  "true",
	}
}

// streamsSettings are the fastest known settings of Kafka Streams for each part. The kills have its defaults.
var streamsSettings = map[string][]string{
	results.PartBacklog: {"commit.interval.ms=1000"},
	results.PartSums:    {"commit.interval.ms=500"},
	results.PartLatency: {"commit.interval.ms=10", "poll.ms=10", "producer.retry.backoff.ms=2"},
}

func streamsCommandLines(p *pipeline) map[string][]string {
	return map[string][]string{p.program.name: p.java("Pipeline", p.prefix)}
}

// java returns the command line of a program on Kafka Streams. It has the servers, then args, and then the settings.
func (p *pipeline) java(class string, args ...string) []string {
	password, _ := p.database.User.Password()
	login := url.Values{"user": {p.database.User.Username()}, "password": {password}}
	if mode := p.database.Query().Get("sslmode"); mode != "" {
		login.Set("sslmode", mode)
	}

	jdbc := url.URL{Scheme: "jdbc:postgresql", Host: p.database.Host, Path: p.database.Path, RawQuery: login.Encode()}
	start := []string{
		"java", "-XX:+UseParallelGC", "-Xms1g", "-Djava.io.tmpdir=" + p.dir,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"-cp", p.built("java/classes") + ":" + p.built("java/libs/*"),
		class, p.servers.brokers, jdbc.String(),
	}
	settings := []string{"state.dir=" + p.dir, "replication.factor=" + strconv.Itoa(p.servers.replication)}
	return slices.Concat(start, args, settings, streamsSettings[p.part], p.StreamsSettings)
}

func goPeerCommandLines(p *pipeline) map[string][]string {
	return map[string][]string{p.program.name: {
		p.built(p.program.name), "-brokers", p.servers.brokers, "-postgres", p.database.String(), "-prefix", p.prefix,
		"-partitions", strconv.Itoa(p.program.partitions), "-data", p.dir, "-http", p.addresses[p.program.name],
	}}
}
