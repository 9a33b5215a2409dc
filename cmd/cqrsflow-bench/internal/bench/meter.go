package bench

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// turnTimeout limits how long responses and the backlog may take after the end of a turn.
const turnTimeout = 2 * time.Minute

// kafkaUsage is a hook for all Kafka clients of a contender.
type kafkaUsage struct {
	requests, transactions atomic.Int64 // so far
	clients                atomic.Int64 // that are open
	connections            sync.Map     // the set of open connections
}

// OnBrokerWrite implements kgo.HookBrokerWrite.
func (u *kafkaUsage) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	u.requests.Add(1)
	if key == kmsg.EndTxn.Int16() {
		u.transactions.Add(1)
	}
}

// OnNewClient implements kgo.HookNewClient.
func (u *kafkaUsage) OnNewClient(*kgo.Client) { u.clients.Add(1) }

// OnClientClosed implements kgo.HookClientClosed.
func (u *kafkaUsage) OnClientClosed(*kgo.Client) { u.clients.Add(-1) }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (u *kafkaUsage) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	if err == nil {
		u.connections.Store(connectionKey(conn), struct{}{})
	}
}

// OnBrokerDisconnect implements kgo.HookBrokerDisconnect.
func (u *kafkaUsage) OnBrokerDisconnect(_ kgo.BrokerMetadata, conn net.Conn) {
	u.connections.Delete(connectionKey(conn))
}

// connectionKey exists because not every net.Conn can be the key of a map.
func connectionKey(conn net.Conn) string {
	return conn.LocalAddr().String() + " " + conn.RemoteAddr().String()
}

// counters contains the totals at some moment, or the differences between two moments.
type counters struct {
	cpu, machine                     time.Duration // the CPU time of this process, and of the whole machine
	kafkaRequests, kafkaTransactions int64
	sqlTransactions                  int64
}

func (c counters) since(before counters) counters {
	return counters{
		cpu:               c.cpu - before.cpu,
		machine:           c.machine - before.machine,
		kafkaRequests:     c.kafkaRequests - before.kafkaRequests,
		kafkaTransactions: c.kafkaTransactions - before.kafkaTransactions,
		sqlTransactions:   c.sqlTransactions - before.sqlTransactions,
	}
}

// storage contains the stored bytes at some moment, or their growth between two moments.
type storage struct {
	kafkaBytes    map[string]int64 // by kind of topic
	postgresBytes int64
}

func (s storage) since(before storage) storage {
	growth := storage{kafkaBytes: map[string]int64{}, postgresBytes: s.postgresBytes - before.postgresBytes}
	for kind, size := range s.kafkaBytes {
		if size != before.kafkaBytes[kind] {
			growth.kafkaBytes[kind] = size - before.kafkaBytes[kind]
		}
	}

	return growth
}

// turn is one measurement.
type turn struct {
	counters
	storage
	length  time.Duration   // includes catchUp
	catchUp time.Duration   // from the last response until no work is left
	took    []time.Duration // the latency of each command
}

// meter measures one contender. It has separate connections, which are not counted.
type meter struct {
	conn  *pgx.Conn
	env   *environment
	usage kafkaUsage
}

// turn applies a load, and measures its cost until the contender has no backlog.
func (m *meter) turn(ctx context.Context, server *target, load Load, length time.Duration) (measured turn, err error) {
	ctx, cancel := context.WithTimeout(ctx, length+turnTimeout)
	defer cancel()

	// Reading the sizes takes CPU time, so it happens outside of the two readings of the counters.
	storedBefore, err := m.readStorage(ctx)
	if err != nil {
		return turn{}, err
	}

	before, err := m.readCounters(ctx)
	if err != nil {
		return turn{}, err
	}

	began := time.Now()
	if measured.took, err = server.send(ctx, load, length); err != nil {
		return turn{}, err
	}

	if server.catchUp != nil {
		responded := time.Now()
		if err := server.catchUp(ctx); err != nil {
			return turn{}, fmt.Errorf("wait for the backlog: %w", err)
		}

		measured.catchUp = time.Since(responded)
	}

	measured.length = time.Since(began)
	after, err := m.readCounters(ctx)
	if err != nil {
		return turn{}, err
	}

	storedAfter, err := m.readStorage(ctx)
	if err != nil {
		return turn{}, err
	}

	measured.counters = after.since(before)
	measured.storage = storedAfter.since(storedBefore)
	return measured, nil
}

func (m *meter) readCounters(ctx context.Context) (counters, error) {
	current := counters{
		cpu:               processCPU(),
		machine:           machineCPU(),
		kafkaRequests:     m.usage.requests.Load(),
		kafkaTransactions: m.usage.transactions.Load(),
	}

	// PostgreSQL assigns an ID to a transaction when it first writes, so the next ID counts the writing transactions of
	// the whole server.
	const nextID = `SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint`
	if err := m.conn.QueryRow(ctx, nextID).Scan(&current.sqlTransactions); err != nil {
		return current, fmt.Errorf("count transactions: %w", err)
	}

	return current, nil
}

func (m *meter) readStorage(ctx context.Context) (storage, error) {
	brokers, err := m.env.admin.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return storage{}, fmt.Errorf("read the sizes of the topics: %w", err)
	}

	current := storage{kafkaBytes: bytesByKind(brokers, m.env.prefix)}

	// The outbox is empty after a turn, and a vacuum frees its space.
	const tableSizes = `SELECT coalesce(sum(pg_total_relation_size(relid)), 0)::bigint FROM pg_stat_user_tables
		WHERE (schemaname, relname) <> ('bare', 'outbox')`
	if err := m.conn.QueryRow(ctx, tableSizes).Scan(&current.postgresBytes); err != nil {
		return storage{}, fmt.Errorf("read the sizes of the tables: %w", err)
	}

	return current, nil
}

// bytesByKind adds up the largest replica of each partition of the topics with the prefix. The kind of a topic is the
// last part of its name, such as "events".
func bytesByKind(brokers kadm.DescribedAllLogDirs, prefix string) map[string]int64 {
	type partitionID struct {
		topic  string
		number int32
	}

	largest := map[partitionID]int64{}
	for _, dirs := range brokers {
		dirs.EachPartition(func(replica kadm.DescribedLogDirPartition) {
			id := partitionID{topic: replica.Topic, number: replica.Partition}
			largest[id] = max(largest[id], replica.Size)
		})
	}

	sizes := map[string]int64{}
	for id, size := range largest {
		if strings.HasPrefix(id.topic, prefix) {
			kind := id.topic[strings.LastIndex(id.topic, ".")+1:]
			sizes[kind] += size
		}
	}

	return sizes
}

func (m *meter) readFootprint(ctx context.Context) (Footprint, error) {
	current := Footprint{KafkaClients: int(m.usage.clients.Load())}
	for range m.usage.connections.Range {
		current.KafkaConnections++
	}

	counts, err := m.env.partitionCounts(ctx)
	if err != nil {
		return current, err
	}

	for _, count := range counts {
		current.Partitions += count
	}

	const otherConnections = `SELECT count(*) FROM pg_stat_activity
		WHERE datname = current_database() AND backend_type = 'client backend' AND pid <> pg_backend_pid()`
	if err := m.conn.QueryRow(ctx, otherConnections).Scan(&current.PostgresConnections); err != nil {
		return current, fmt.Errorf("count the connections to PostgreSQL: %w", err)
	}

	return current, nil
}

// machineCPU returns the CPU time of all processes of a Linux machine (proc_stat(5)); 0 elsewhere.
func machineCPU() (sum time.Duration) {
	text, _ := os.ReadFile("/proc/stat")
	if fields := bytes.Fields(text); len(fields) > 7 {
		for _, busy := range []int{1, 2, 3, 6, 7} { // user, nice, system, irq, softirq
			ticks, _ := strconv.Atoi(string(fields[busy]))
			sum += time.Duration(ticks) * 10 * time.Millisecond // a tick is 10 ms
		}
	}

	return sum
}
