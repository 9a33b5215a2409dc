package planted

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// Records returns the keys, values and headers of all records in the wanted topics, up to their current ends. It
// includes aborted transactions.
func Records(ctx context.Context, kafka []kgo.Opt, wanted func(topic string) bool) ([]byte, error) {
	client, err := kafkaclient.New(kafka...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return nil, err
	}

	unreadEnds := map[string]map[int32]int64{}
	startOffsets := map[string]map[int32]kgo.Offset{}
	for _, topic := range topics.Names() {
		if !wanted(topic) {
			continue
		}

		starts, err := kafkaclient.Complete(admin.ListStartOffsets(ctx, topic))
		if err != nil {
			return nil, err
		}

		ends, err := kafkaclient.Complete(admin.ListEndOffsets(ctx, topic))
		if err != nil {
			return nil, err
		}

		ends.Each(func(o kadm.ListedOffset) {
			if first, _ := starts.Lookup(topic, o.Partition); o.Offset <= first.Offset {
				return
			}

			if unreadEnds[topic] == nil {
				unreadEnds[topic] = map[int32]int64{}
				startOffsets[topic] = map[int32]kgo.Offset{}
			}

			unreadEnds[topic][o.Partition] = o.Offset
			startOffsets[topic][o.Partition] = kgo.NewOffset().AtStart()
		})
	}

	if len(unreadEnds) == 0 {
		return nil, nil
	}

	reader, err := kafkaclient.NewReader(kafka, kgo.ConsumePartitions(startOffsets),
		kgo.FetchIsolationLevel(kgo.ReadUncommitted()), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var out bytes.Buffer
	for len(unreadEnds) > 0 {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return nil, err
		}

		fetches.EachRecord(func(r *kgo.Record) {
			out.Write(r.Key)
			out.WriteByte('\n')
			out.Write(r.Value)
			for _, h := range r.Headers {
				out.WriteString("\n" + h.Key + ": ")
				out.Write(h.Value)
			}

			out.WriteByte('\n')
			if r.Offset+1 >= unreadEnds[r.Topic][r.Partition] {
				delete(unreadEnds[r.Topic], r.Partition)
				if len(unreadEnds[r.Topic]) == 0 {
					delete(unreadEnds, r.Topic)
				}
			}
		})
	}

	return out.Bytes(), nil
}

// Stores returns the files of all local stores below dirs. The files are compressed, so Stores also returns the stores'
// decompressed entries. No processor may use the stores at the same time.
func Stores(dirs ...string) (files, entries []byte, err error) {
	opened := 0
	for _, root := range dirs {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}

			if !d.IsDir() {
				data, err := os.ReadFile(path)
				files = append(files, data...)
				return err
			}

			// A directory with a manifest is a Pebble store.
			if found, _ := filepath.Glob(filepath.Join(path, "MANIFEST-*")); len(found) == 0 {
				return nil
			}

			opened++
			inside, err := entriesOf(path)
			entries = append(entries, inside...)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
	}

	if opened == 0 {
		return nil, nil, fmt.Errorf("there are no local stores in %v", dirs)
	}

	return files, entries, nil
}

// entriesOf returns the keys and values of a store.
func entriesOf(path string) (entries []byte, err error) {
	db, err := pebble.Open(path, &pebble.Options{ReadOnly: true, Logger: quietLogger{}})
	if err != nil {
		return nil, err
	}

	it, err := db.NewIter(nil)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}

	for it.First(); it.Valid(); it.Next() {
		entries = fmt.Appendf(entries, "%s\n%s\n", it.Key(), it.Value())
	}

	return entries, errors.Join(it.Close(), db.Close())
}

// TableEntries returns all keys and values of one of Pebble's tables. Unlike an iterator over the store, it includes
// the values that have been replaced or deleted since the table was written.
func TableEntries(file []byte) (content []byte, err error) {
	reader, err := sstable.NewMemReader(file, sstable.ReaderOptions{})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, reader.Close()) }()

	entries, err := reader.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, entries.Close()) }()

	for entry := entries.First(); entry != nil; entry = entries.Next() {
		value, _, err := entry.Value(nil)
		if err != nil {
			return nil, err
		}

		content = fmt.Appendf(content, "%s\n%s\n", entry.K.UserKey, value)
	}

	return content, nil
}

// quietLogger is a pebble.Logger that discards everything but fatal errors.
type quietLogger struct{}

func (quietLogger) Infof(string, ...any)           {}
func (quietLogger) Errorf(string, ...any)          {}
func (quietLogger) Fatalf(format string, a ...any) { panic(fmt.Sprintf(format, a...)) }

// Querier is a connection to PostgreSQL, or a pool of them.
type Querier interface {
	Query(ctx context.Context, sql string, args ...any) (pgx.Rows, error)
}

// Rows returns all rows of all tables, as text.
func Rows(ctx context.Context, sql Querier) ([]byte, error) {
	texts := func(query string) ([]string, error) {
		rows, err := sql.Query(ctx, query)
		if err != nil {
			return nil, err
		}

		return pgx.CollectRows(rows, pgx.RowTo[string])
	}
	tables, err := texts(`SELECT format('%I.%I', table_schema, table_name) FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('pg_catalog', 'information_schema')`)
	if err != nil {
		return nil, err
	}

	var out bytes.Buffer
	for _, table := range tables {
		rows, err := texts("SELECT t::text FROM " + table + " t")
		if err != nil {
			return nil, err
		}

		out.WriteString(table + "\n" + strings.Join(rows, "\n") + "\n")
	}

	return out.Bytes(), nil
}
