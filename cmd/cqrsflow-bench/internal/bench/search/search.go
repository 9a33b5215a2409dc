// Package search benchmarks the projection into Elasticsearch. It is a separate package, so that the other benchmarks
// do not depend on that feature.
package search

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow/cmd/cqrsflow-bench/internal/bench"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch"
	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/mirror"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Command returns the grammar of `cqrsflow-bench search`, for bench.Grammar.
func Command(p *app.Program) any {
	return &struct {
		Search searchCmd `cmd:"" help:"Measure how fast orders are projected into Elasticsearch, against bulk requests with the same documents."`
	}{searchCmd{Settings: subcommand.SettingsOf(p.Schema, "General", "elasticsearch", "Postgres")}}
}

type searchCmd struct {
	bench.OrdersFlags
	Settings subcommand.Settings `embed:""`
}

func (c *searchCmd) Run(e *subcommand.Env) error {
	orders, err := c.Parse()
	if err != nil {
		return err
	}

	s, err := c.Settings.Find(e, "cqrsflow-bench search", "elasticsearch.url", "postgres.url")
	if err != nil {
		return err
	}

	cfg := config.Of[elasticsearch.Config](s)
	server := mirror.ClientConfig{URLs: cfg.URL, APIKey: cfg.APIKey}
	if cfg.CA != "" {
		if server.CA, err = os.ReadFile(cfg.CA); err != nil {
			return s.InvalidValue("elasticsearch.ca_file", err)
		}
	}

	return c.Measure(e, func(run bench.Run) (bench.Result, error) {
		return measure(e.Ctx, bench.SQL{Run: run, Orders: orders, URL: s.Postgres.URL}, server)
	})
}

// measure measures how many orders per second are indexed in Elasticsearch from the log and the rows. The bare loop
// only sends the resulting documents, in prebuilt bulk requests. measure uses a unique index prefix and removes its
// indexes afterwards.
func measure(ctx context.Context, c bench.SQL, server mirror.ClientConfig) (*bench.Report, error) {
	d, err := c.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	listSink, err := d.Store.Sink(states.Model{List: d.List}, 1)
	if err != nil {
		return nil, err
	}

	if _, err := d.Project(ctx, listSink, false); err != nil {
		return nil, err
	}

	server.Prefix = bench.Name("-")
	server.Timeout = 2 * time.Minute // a slow server must be measured, too
	client, err := mirror.Connect(server)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	requests, err := documentsOf(d)
	if err != nil {
		return nil, err
	}

	index := mirror.Index{List: d.List, Client: client}
	if err := pgstore.Migrate(ctx, pgstore.Config{URL: d.URL}, index); err != nil {
		return nil, err
	}

	recorded, err := d.Store.Versions(index)
	if err != nil {
		return nil, err
	}

	versions := mirror.NewVersions(d.Store, recorded, index, d.Logger)
	ours := func(ctx context.Context) (time.Duration, error) {
		if err := d.Store.Reset(ctx, index, 1); err != nil {
			return 0, err
		}
		defer removeIndexes(ctx, d.Run, client)
		sink, err := versions.Prepare(ctx, 1)
		if err != nil {
			return 0, err
		}

		return d.Project(ctx, sink, true)
	}
	bare := func(ctx context.Context) (time.Duration, error) {
		index := client.Name("bare")
		if _, err := client.Create(ctx, index, d.List); err != nil {
			return 0, err
		}
		defer removeIndexes(ctx, d.Run, client)
		return sendAll(ctx, client, index, requests)
	}
	return d.Compare(ctx, "search", ours, bare)
}

// removeIndexes removes the benchmark's indexes, even if it was interrupted.
func removeIndexes(ctx context.Context, run bench.Run, client *mirror.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	names, err := client.List(ctx, "")
	for _, index := range names {
		err = errors.Join(err, client.Delete(ctx, index))
	}

	if err != nil {
		run.Logger.Warn("cannot remove the benchmark's indexes", "error", err)
	}
}

// document is the Elasticsearch document of a row.
type document struct {
	id      event.StreamID
	version event.Version
	body    []byte
}

// documentsOf returns the documents of the last row of each order, by partition and batch.
func documentsOf(d *bench.Database) ([][][]document, error) {
	out := make([][][]document, len(d.Written))
	for p := range d.Written {
		last := map[event.StreamID]event.Version{}
		for _, batch := range d.Written[p] {
			for _, r := range batch {
				last[r.ID] = r.Version
			}
		}

		for _, batch := range d.Written[p] {
			var documents []document
			for _, r := range batch {
				if last[r.ID] != r.Version {
					continue
				}

				state, err := d.List.Type.Codec.JSON(d.List.Type.View(r.State))
				if err != nil {
					return nil, err
				}

				body := mirror.AppendDocument(nil, d.List, mirror.Row{
					ID:      r.ID,
					Version: r.Version,
					Owner:   d.List.Type.OwnerOf(r.ID, r.State),
					State:   string(state),
					Created: r.Created,
					Updated: r.RecordedTime,
				})
				documents = append(documents, document{r.ID, r.Version, body})
			}

			out[p] = append(out[p], documents)
		}
	}

	return out, nil
}

// sendAll sends one request per batch. The time to build the requests does not count.
func sendAll(
	ctx context.Context,
	client *mirror.Client,
	index string,
	documents [][][]document,
) (time.Duration, error) {
	requests := make([][]mirror.Bulk, len(documents))
	for p := range documents {
		requests[p] = make([]mirror.Bulk, len(documents[p]))
		for i := range documents[p] {
			for _, d := range documents[p][i] {
				requests[p][i].Add(event.StreamKey(d.id), d.version, d.body)
			}
		}
	}

	began := time.Now()
	err := bench.Each(ctx, len(requests), func(ctx context.Context, p int) error {
		for i := range requests[p] {
			failures, err := requests[p][i].Send(ctx, client, index)
			if err != nil {
				return err
			}
			if len(failures) > 0 {
				return fmt.Errorf("%d %w", failures[0].Status, failures[0].Error)
			}
		}

		return nil
	})
	return time.Since(began), err
}
