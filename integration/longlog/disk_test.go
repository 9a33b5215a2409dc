//go:build full

package longlog_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
)

// disk logs the disk usage of the log and of everything derived from it. data is the data directory of a processor.
func (l *longLogSystem) disk(t *testing.T, data string) {
	t.Helper()
	dirs, err := kadm.NewClient(l.Kafka(t)).DescribeAllLogDirs(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}

	topics := map[string]int64{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		for topic, partitions := range d.Topics {
			for _, p := range partitions {
				topics[topic] += p.Size
			}
		}
	})
	c, err := l.SQL(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close(t.Context()) }()
	var sql, history int64
	if err := c.QueryRow(t.Context(),
		`SELECT pg_database_size(current_database()), coalesce(sum(pg_total_relation_size(oid)), 0)::bigint
		FROM pg_class WHERE relkind = 'r' AND relnamespace::regnamespace::text LIKE '%history%'`).Scan(&sql,
		&history); err != nil {
		t.Fatal(err)
	}

	a, err := harness.Request(t.Context(), http.MethodGet, l.Servers.Elasticsearch+"/"+l.Prefix+"*/_stats/store", "")
	if err != nil {
		t.Fatal(err)
	}

	var search struct {
		All struct {
			Total struct {
				Store struct {
					Size int64 `json:"size_in_bytes"`
				}
			}
		} `json:"_all"`
	}
	if err := json.Unmarshal(a.Body, &search); err != nil {
		t.Fatalf("%v: %s", err, a)
	}

	for _, d := range []struct {
		what  string
		bytes int64
	}{
		{"commands", topics[l.Topic("order.commands")]},
		{"events", topics[l.Topic("order.events")]},
		{"outcomes", topics[l.Topic("order.outcomes")]},
		{"snapshots", topics[l.Topic("order.snapshots")]},
		{"a processor's stores", size(t, data)},
		{"history", history},
		{"other read models in SQL", sql - history},
		{"Elasticsearch", search.All.Total.Store.Size},
	} {
		l.disks = append(l.disks, fmt.Sprintf("%s %d MiB", d.what, d.bytes>>20))
	}
}

// size returns the bytes of all files below a folder.
func size(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || err == nil && d.IsDir() {
			return nil // a running processor deletes files
		}

		info, err := d.Info()
		if err == nil {
			bytes += info.Size()
		}

		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}

	return bytes
}
