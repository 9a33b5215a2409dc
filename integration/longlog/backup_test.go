//go:build full

package longlog_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// The log is backed up and then restored into other partitions. The backup's lines are also imported as the events of
// another store. All commands are in the deduplication window, which is the worst case: each command has an outcome to
// read and to write.
func TestBackup(t *testing.T) {
	l, dir := newLongLogSystem(t), t.TempDir()
	l.Fill(t, partitions, l.events/2)
	bare := filepath.Join(dir, "bare")
	backup := filepath.Join(dir, "backup")
	began := time.Now()
	l.readBare(t, bare)
	l.add(t, "a bare read into compressed files", time.Since(began), 0)
	l.measure(t, "backup", l.System, dir, "backup", backup)
	l.measure(t, "backup --verify", l.System, dir, "backup", backup, "--verify")
	l.disks = append(l.disks,
		fmt.Sprintf("the bare files %d MiB, the backup %d MiB", size(t, bare)>>20, size(t, backup)>>20))

	foreign := filepath.Join(dir, "foreign")
	files, _ := filepath.Glob(backup + "/000001/*.zst")
	must(t, os.Mkdir(foreign, 0o700))
	for _, f := range files { // they are read by name, and 10 must follow 9
		must(t, os.Link(f, filepath.Join(foreign, fmt.Sprintf("%02d-%s", len(filepath.Base(f)), filepath.Base(f)))))
	}

	for i, from := range []string{backup, foreign} {
		into := harness.NewSystemWithoutTopics(t, fmt.Sprint(l.Prefix, "_", i), harness.Servers{Brokers: l.Brokers})
		l.restored(t, l.measure(t, "restore of "+filepath.Base(from), into, dir, "restore", from, "--partitions", "12"))
	}
}

// A backup is killed in the middle of a file. A restore is killed in its first transaction, and again after one was
// committed.
func TestKilledBackupAndRestore(t *testing.T) {
	t.Setenv(eventsEnv, "")
	l, dir := newLongLogSystem(t), t.TempDir()
	l.Fill(t, partitions, l.events/2)
	first := filepath.Join(dir, "unfinished", "order-0-1.jsonl.zst")
	obstacle := filepath.Join(dir, "unfinished", "manifest.json.new") // the backup cannot end before it is killed
	must(t, os.MkdirAll(filepath.Join(obstacle, "content"), 0o700))
	p := harness.Start(t, "backup", l.Settings, "backup", dir)
	poll.Eventually(t, harness.Timeout, "the backup has begun its first file", func() error {
		_, err := os.Stat(first)
		return err
	})
	_ = p.Kill9() // it may have failed at the obstacle already
	must(t, errors.Join(os.RemoveAll(obstacle), os.Truncate(first, 1000)))
	if r := l.CLI(t, "backup", dir, "--verify"); r.Code == 0 {
		t.Errorf("half a backup is verified: %s", r)
	}

	l.Must(t, "backup", dir)

	into := harness.NewSystem(t, harness.Servers{Brokers: l.Brokers})
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	for _, level := range []kgo.IsolationLevel{kgo.ReadUncommitted(), kgo.ReadCommitted()} {
		events := into.Kafka(t, kgo.ConsumeTopics(into.Topic("order.events")), kgo.FetchIsolationLevel(level))
		p := harness.Start(t, "restore", into.Settings, "restore", dir)
		must(t, errors.Join(events.PollRecords(ctx, 1).Err(), p.Kill9()))
		if role := into.Serve(t, "command"); role.Exit(t) == 0 ||
			!strings.Contains(role.Stderr.String(), "repeat its command") {
			t.Errorf("a role on half a restore: %s", role.Stderr.String())
		}
	}

	l.restored(t, into.Must(t, "restore", dir).Stdout)
	into.Serve(t, "command").AwaitReady(t)
}

// If only Kafka is lost, the read models and the search index drop the changes that came after the backup.
func TestOnlyKafkaIsLost(t *testing.T) {
	l := &longLogSystem{System: harness.OnContainers(t)}
	dir := t.TempDir()
	all := l.Serve(t, "command,project,api")
	all.AwaitReady(t)
	kept := l.order(t, "sql, search")
	l.Must(t, "backup", dir)
	lost := l.order(t, "sql, search")
	all.Stop(t)
	admin := kadm.NewClient(l.Kafka(t))
	poll.Eventually(t, harness.Timeout, "the topics are gone", func() error {
		topics, err := admin.ListTopics(t.Context())
		if names := slices.DeleteFunc(topics.Names(), func(name string) bool {
			return !strings.HasPrefix(name, l.Topic(""))
		}); len(names) > 0 {
			_, err = admin.DeleteTopics(t.Context(), names...)
			return errors.Join(err, fmt.Errorf("there are %v", names))
		}

		return err
	})
	if r := l.CLI(t, "restore", dir); r.Code == 0 || !strings.Contains(r.Stderr, "--empty-read-models") {
		t.Fatalf("over the read models of another log: %s", r)
	}

	l.Must(t, "restore", dir, "--empty-read-models")
	all.Start(t)
	all.AwaitReady(t)
	for _, url := range []string{
		l.API + "/v1/orders",
		l.API + "/v1/orders?q=new",
		l.Servers.Elasticsearch + "/" + l.Prefix + "*/_search",
	} {
		poll.Eventually(t, harness.Timeout, url+" has only the order in the backup", func() error {
			a, err := harness.Request(t.Context(), http.MethodGet, url, "")
			if err == nil && (!strings.Contains(string(a.Body), kept) || strings.Contains(string(a.Body), lost)) {
				err = errors.New(a.String())
			}

			return err
		})
	}
}

func (l *longLogSystem) restored(t *testing.T, out string) {
	t.Helper()
	if !strings.Contains(out, "Restored and compared "+cmdline.Count(int64(l.events))+" events") {
		t.Errorf("not all events: %s", out)
	}
}

// readBare is the baseline for the speed of a backup. It compresses the keys, headers and values of the events as a
// backup does, but parses nothing.
func (l *longLogSystem) readBare(t *testing.T, dir string) {
	topic := l.Topic("order.events")
	client := l.Kafka(t)
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), topic)
	must(t, errors.Join(err, os.Mkdir(dir, 0o700)))
	var all errgroup.Group
	all.SetLimit(4)
	ends.Each(func(end kadm.ListedOffset) {
		all.Go(func() error {
			out, err := os.Create(filepath.Join(dir, fmt.Sprint(end.Partition)))
			if err != nil {
				return err
			}

			zip, _ := zstd.NewWriter(out, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
			var text []byte
			err = partitionlog.Read(t.Context(), client, partitionlog.Span{
				Topic:     topic,
				Partition: end.Partition,
				To:        end.Offset,
			}, nil, func(r *kgo.Record) error {
				text = append(append(text[:0], r.Key...), r.Value...)
				for _, h := range r.Headers {
					text = append(append(text, h.Key...), h.Value...)
				}

				_, err := zip.Write(text)
				return err
			})
			return errors.Join(err, zip.Close(), out.Sync(), out.Close())
		})
	})
	must(t, all.Wait())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
