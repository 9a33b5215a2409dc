package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/mirror"
)

// benchSearchCmd is the subcommand "search".
type benchSearchCmd struct {
	OrdersFlags
	Settings subcommand.Settings `embed:""`
}

func (c *benchSearchCmd) Run(env *subcommand.Env) error {
	orders, err := c.Parse()
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench search", "elasticsearch.url", "postgres.url")
	if err != nil {
		return err
	}

	server, err := ElasticConfig(settings)
	if err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		return measureSearch(env.Ctx, SQL{Run: run, Orders: orders, URL: settings.Postgres.URL}, server)
	})
}

// measureSearch measures how many orders per second are indexed in Elasticsearch from the log and the rows. The bare
// loop only sends the resulting documents, in prebuilt bulk requests. measureSearch uses a unique index prefix and
// removes its indexes afterwards.
func measureSearch(ctx context.Context, cfg SQL, server elastic.Config) (*Report, error) {
	db, err := cfg.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()
	listSink, err := db.Store.Sink(lists.Model{List: db.List}, 1)
	if err != nil {
		return nil, err
	}

	const decodeEvents, skipDecoding = false, true // values of the parameter "raw"
	if _, err := db.Project(ctx, listSink, decodeEvents); err != nil {
		return nil, err
	}

	server.Prefix = Name("-")
	server.Timeout = 2 * time.Minute // a slow server must be measured, too
	client, err := elastic.Connect(server)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	requests, err := documentsOf(db)
	if err != nil {
		return nil, err
	}

	index := mirror.Index{List: db.List, Client: client}
	if err := pgstore.Migrate(ctx, pgstore.Config{URL: db.URL}, index); err != nil {
		return nil, err
	}

	recorded, err := db.Store.Versions(index)
	if err != nil {
		return nil, err
	}

	versions := mirror.NewVersions(db.Store, recorded, index, db.Logger)
	ours := func(ctx context.Context) (time.Duration, error) {
		if err := db.Store.Reset(ctx, index, 1); err != nil {
			return 0, err
		}
		defer db.RemoveIndexes(ctx, client)
		sink, err := versions.Prepare(ctx, 1)
		if err != nil {
			return 0, err
		}

		return db.Project(ctx, sink, skipDecoding)
	}
	bare := func(ctx context.Context) (time.Duration, error) {
		index := client.Name("bare")
		if _, err := client.Create(ctx, index, db.List); err != nil {
			return 0, err
		}
		defer db.RemoveIndexes(ctx, client)
		return sendAll(ctx, client, index, requests)
	}
	return db.Compare(ctx, "search", ours, bare)
}

// document is the Elasticsearch document of a row.
type document struct {
	id      event.StreamID
	version event.Version
	body    []byte
}

// documentsOf returns the documents of the last row of each order, by partition and batch.
func documentsOf(db *Database) ([][][]document, error) {
	out := make([][][]document, len(db.Written))
	for p := range db.Written {
		lastVersion := map[event.StreamID]event.Version{}
		for _, batch := range db.Written[p] {
			for _, row := range batch {
				lastVersion[row.ID] = row.Version
			}
		}

		for _, batch := range db.Written[p] {
			var documents []document
			for _, row := range batch {
				if lastVersion[row.ID] != row.Version {
					continue
				}

				state, err := db.List.Type.Codec.JSON(db.List.Type.View(row.State))
				if err != nil {
					return nil, err
				}

				body := elastic.AppendDocument(nil, db.List, elastic.Row{
					ID:      row.ID,
					Version: row.Version,
					State:   string(state),
					Created: row.Created,
					Updated: row.RecordedTime,
				})
				documents = append(documents, document{row.ID, row.Version, body})
			}

			out[p] = append(out[p], documents)
		}
	}

	return out, nil
}

// sendAll sends one request per batch. The time to build the requests does not count.
func sendAll(
	ctx context.Context,
	client *elastic.Client,
	index string,
	documents [][][]document,
) (time.Duration, error) {
	requests := make([][]elastic.Bulk, len(documents))
	for p := range documents {
		requests[p] = make([]elastic.Bulk, len(documents[p]))
		for i := range documents[p] {
			for _, d := range documents[p][i] {
				requests[p][i].Add(event.StreamKey(d.id), d.version, d.body)
			}
		}
	}

	began := time.Now()
	err := Each(ctx, len(requests), func(ctx context.Context, p int) error {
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
