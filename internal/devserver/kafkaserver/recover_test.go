package kafkaserver

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic          = "events"
	group          = "readers"
	partitionCount = 3
)

// session is a transactional client that also commits offsets of topic "commands" for group.
func session(t testing.TB, addr string) *kgo.GroupTransactSession {
	t.Helper()
	s, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(addr), kgo.ProducerLinger(0), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionalID("one"), kgo.ConsumerGroup(group), kgo.ConsumeTopics("commands"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	require.NoError(t, err)
	t.Cleanup(s.Close)
	return s
}

// consume polls until it has a record from each partition of "commands".
func consume(t testing.TB, s *kgo.GroupTransactSession) {
	t.Helper()
	for seen := map[int32]bool{}; len(seen) < partitionCount; {
		f := s.PollFetches(testContext(t))
		require.NoError(t, f.Err0())
		f.EachRecord(func(r *kgo.Record) { seen[r.Partition] = true })
	}
}

func commitTransaction(t testing.TB, s *kgo.GroupTransactSession) {
	t.Helper()
	done, err := s.End(testContext(t), kgo.TryCommit)
	require.NoError(t, err)
	require.True(t, done, "committed")
}

// Records of a transaction that was open must stay invisible forever, and must not hide later records.
func TestOpenTransactionEndsAborted(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), topic, partitionCount)
	cl := client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, partitionCount, "lost")

	dir = crashImage(t, dir)
	s = start(t, dir)
	cl = client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, partitionCount, "kept")
	require.NoError(t, cl.EndTransaction(testContext(t), kgo.TryCommit))

	crashed := crashImage(t, dir)
	require.Equal(t, onEachPartition(partitionCount, "kept"), committed(t, s.Addr(), topic, partitionCount),
		"after the first crash")
	require.Equal(t, onEachPartition(partitionCount, "kept"),
		committed(t, start(t, crashed).Addr(), topic, partitionCount),
		"after the second crash")
}

// A transaction is aborted if it is open when the broker closes, and still open when the next broker is killed.
func TestOpenOverCloseAndCrash(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), topic, partitionCount)
	cl := client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, partitionCount, "lost")
	require.NoError(t, s.Close())

	start(t, dir)
	s = start(t, crashImage(t, dir))
	require.Equal(t, make([][]string, partitionCount), committed(t, s.Addr(), topic, partitionCount))
}

// A producer from before the crash must not be able to commit half a transaction.
func TestSurvivingProducerIsFenced(t *testing.T) {
	dir := t.TempDir()
	s, err := Start(testContext(t), Config{Listener: freePort(), DataDir: dir, Logger: quiet})
	require.NoError(t, err)
	createTopic(t, s.Addr(), topic, partitionCount)
	cl := client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, partitionCount, "first half")

	crashed := crashImage(t, dir)
	require.NoError(t, s.Close())
	again, err := net.Listen("tcp", s.Addr())
	require.NoError(t, err)
	s2, err := Start(testContext(t), Config{Listener: again, DataDir: crashed, Logger: quiet})
	require.NoError(t, err)
	defer func() { require.NoError(t, s2.Close()) }()

	err = cl.ProduceSync(testContext(t), &kgo.Record{Topic: topic, Value: []byte("second half")}).FirstErr()
	if err == nil {
		err = cl.EndTransaction(testContext(t), kgo.TryCommit)
	}

	require.Error(t, err)
	require.Equal(t, make([][]string, partitionCount), committed(t, s2.Addr(), topic, partitionCount))
}

// A kill -9 between any two writes of a commit does not leave a partial commit. The test combines the files from before
// and after a commit in the order in which kfake writes them.
func TestCommitIsAtomic(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), "commands", partitionCount)
	createTopic(t, s.Addr(), topic, partitionCount)
	produce(t, client(t, s.Addr()), "commands", partitionCount, "command")
	gs := session(t, s.Addr())
	consume(t, gs)
	require.NoError(t, gs.Begin())
	produce(t, gs.Client(), topic, partitionCount, "first")
	commitTransaction(t, gs)
	produce(t, client(t, s.Addr()), "commands", partitionCount, "command")
	consume(t, gs)
	require.NoError(t, gs.Begin())
	produce(t, gs.Client(), topic, partitionCount, "second")
	before := crashImage(t, dir)
	commitTransaction(t, gs)
	after := crashImage(t, dir)
	gs.Close()

	steps := commitSteps(t, before, after)
	require.Len(t, steps, 1+partitionCount*2+partitionCount+2,
		"the journal; per partition a marker, its index line and an offset; two lines about the producer")
	for n := range len(steps) + 1 {
		t.Run(fmt.Sprintf("%d of %d writes", n, len(steps)), func(t *testing.T) {
			dir := crashImage(t, before)
			for _, step := range steps[:n] {
				step.apply(t, dir)
			}

			want := onEachPartition(partitionCount, "first")
			at := []int64{1, 1, 1}
			if n >= len(steps)-1 { // only the producer's next epoch may be missing
				want = onEachPartition(partitionCount, "first", "second")
				at = []int64{2, 2, 2}
			}

			s := start(t, dir)
			crashed := crashImage(t, dir) // recovery's own work must survive a crash as well
			require.Equal(t, want, committed(t, s.Addr(), topic, partitionCount))
			require.Equal(t, at, offsets(t, s.Addr(), group, "commands", partitionCount))
			s = start(t, crashed)
			require.Equal(t, want, committed(t, s.Addr(), topic, partitionCount))
			require.Equal(t, at, offsets(t, s.Addr(), group, "commands", partitionCount))
		})
	}
}

// write is one write call, which appends to a file or replaces it.
type write struct {
	name    string
	data    []byte
	replace bool
}

func (w write) apply(t *testing.T, dir string) {
	path := filepath.Join(dir, w.name)
	if w.replace {
		require.NoError(t, os.WriteFile(path, w.data, 0o600))
		return
	}

	appendFile(t, path, w.data)
}

// commitSteps returns the writes that lead from before to after, in kfake's order.
func commitSteps(t *testing.T, before, after string) []write {
	read := func(dir, name string) []byte {
		raw, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		return raw
	}
	grown := func(name string) []byte { return read(after, name)[len(read(before, name)):] }
	steps := []write{{name: journalName, data: read(after, journalName), replace: true}}
	for p := range partitionCount {
		for _, ext := range []string{".dat", ".idx"} {
			name := filepath.Join(brokerDir, "partitions", fmt.Sprintf("%s-%d", topic, p), "0"+ext)
			steps = append(steps, write{name: name, data: grown(name)})
		}
	}

	for _, name := range []string{"groups.log", "pids.log"} {
		name = filepath.Join(brokerDir, name)
		entries, _, err := readLog(filepath.Join(after, name))
		require.NoError(t, err)
		old, _, err := readLog(filepath.Join(before, name))
		require.NoError(t, err)
		rest := grown(name)
		for _, e := range entries[len(old):] {
			steps = append(steps, write{name: name, data: rest[:10+len(e)]})
			rest = rest[10+len(e):]
		}

		require.Empty(t, rest)
	}

	return steps
}

// A write can be interrupted, and everything written later must still be readable after the next crash.
func TestTornWrites(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), "commands", partitionCount)
	createTopic(t, s.Addr(), topic, partitionCount)
	produce(t, client(t, s.Addr()), "commands", partitionCount, "command")
	gs := session(t, s.Addr())
	consume(t, gs)
	require.NoError(t, gs.Begin())
	produce(t, gs.Client(), topic, partitionCount, "first")
	commitTransaction(t, gs)
	gs.Close()

	dir = crashImage(t, dir)
	files := []string{
		"groups.log", "pids.log",
		filepath.Join("partitions", topic+"-0", "0.dat"),
		filepath.Join("partitions", topic+"-1", "0.idx"),
	}
	for _, name := range files {
		path := filepath.Join(dir, brokerDir, name)
		raw, err := os.ReadFile(path)
		require.NoError(t, err)
		appendFile(t, path, raw[:13]) // the beginning of something valid
	}

	s = start(t, dir)
	gs = session(t, s.Addr())
	produce(t, client(t, s.Addr()), "commands", partitionCount, "command")
	consume(t, gs)
	require.NoError(t, gs.Begin())
	produce(t, gs.Client(), topic, partitionCount, "second")
	commitTransaction(t, gs)
	gs.Close()

	s = start(t, crashImage(t, dir))
	require.Equal(t, onEachPartition(partitionCount, "first", "second"), committed(t, s.Addr(), topic, partitionCount))
	require.Equal(t, []int64{2, 2, 2}, offsets(t, s.Addr(), group, "commands", partitionCount))
}

// Recovery handles a crash between the write of a batch and the write of its index line.
func TestBatchWithoutIndexLine(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), topic, partitionCount)
	cl := client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, partitionCount, "lost")

	dir = crashImage(t, dir)
	for p := range partitionCount {
		require.NoError(t,
			os.Truncate(filepath.Join(dir, brokerDir, "partitions", fmt.Sprintf("%s-%d", topic, p), "0.idx"), 0))
	}

	s = start(t, dir)
	require.Equal(t, make([][]string, partitionCount), committed(t, s.Addr(), topic, partitionCount))
}

// Recovery depends on these properties of kfake's files. If a new version of kfake changes them, adapt recover.go.
func TestFormat(t *testing.T) {
	dir := t.TempDir()
	s := start(t, dir)
	createTopic(t, s.Addr(), topic, 1)
	cl := client(t, s.Addr(), kgo.TransactionalID("one"))
	require.NoError(t, cl.BeginTransaction())
	produce(t, cl, topic, 1, "first")
	require.NoError(t, cl.EndTransaction(testContext(t), kgo.TryCommit))

	read := func(name string) []byte {
		raw, err := os.ReadFile(filepath.Join(dir, brokerDir, name))
		require.NoError(t, err)
		return raw
	}
	require.Contains(t, string(read("meta.json")), fmt.Sprintf(`"version":%d`, formatVersion))
	require.Len(t, read(filepath.Join("partitions", topic+"-0", "0.idx")), 2*indexEntrySize,
		"for the record and the marker")
	entries, size, err := readLog(filepath.Join(dir, brokerDir, "pids.log"))
	require.NoError(t, err)
	require.Len(t, read("pids.log"), int(size))
	var types []string
	var again []byte
	for _, e := range entries {
		var p producer
		require.NoError(t, json.Unmarshal(e, &p))
		require.NotZero(t, p.ID)
		require.Equal(t, p.Type == "init", p.TxID == "one")
		types = append(types, p.Type)
		again, err = appendEntry(again, json.RawMessage(e))
		require.NoError(t, err)
	}

	require.Equal(t, []string{"init", "endtx", "init"}, types)
	require.Equal(t, read("pids.log"), again)
}

func appendFile(t *testing.T, path string, data []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(t, err)
	_, err = f.Write(data)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}
