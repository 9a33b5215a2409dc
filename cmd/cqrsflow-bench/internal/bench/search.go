package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/engine/lists"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgstore"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/elastic"
	"github.com/cqrsflow/cqrsflow/internal/engine/searchindex/mirror"
	"github.com/cqrsflow/cqrsflow/internal/readside/listing"
)

// benchSearchCmd is the subcommand "search".
type benchSearchCmd struct {
	OrdersFlags
	Custom   bool                `help:"Fill an index with its own mapping and documents, instead of the built-in index."`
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
		return measureSearch(env.Ctx, SQL{Run: run, Orders: orders, URL: settings.Postgres.URL}, server, c.Custom)
	})
}

// measureSearch measures how many orders per second are indexed in Elasticsearch from the log and the rows. The bare
// loop only sends the resulting documents, in prebuilt bulk requests. measureSearch uses a unique index prefix and
// removes its indexes afterwards.
func measureSearch(ctx context.Context, cfg SQL, server elastic.Config, isCustom bool) (*Report, error) {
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
	index := mirror.Index{List: db.List, Client: client}
	if isCustom {
		if index.Custom, err = customIndex(); err != nil {
			return nil, err
		}
	}

	requests, err := documentsOf(db, isCustom)
	if err != nil {
		return nil, err
	}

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
		name := client.Name("bare")
		if _, err := client.Create(ctx, name, index.Layout()); err != nil {
			return 0, err
		}
		defer db.RemoveIndexes(ctx, client)
		return sendAll(ctx, client, name, requests)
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
func documentsOf(db *Database, isCustom bool) ([][][]document, error) {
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

				stored := elastic.Row{ID: row.ID, Version: row.Version, Created: row.Created, Updated: row.RecordedTime}
				body, err := documentOf(db.List, stored, db.List.Type.View(row.State), isCustom)
				if err != nil {
					return nil, err
				}

				documents = append(documents, document{row.ID, row.Version, body})
			}

			out[p] = append(out[p], documents)
		}
	}

	return out, nil
}

func documentOf(list *listing.List, row elastic.Row, view any, isCustom bool) ([]byte, error) {
	if isCustom {
		fields, err := json.Marshal(orderDocumentOf(row, view, nil))
		if err != nil {
			return nil, err
		}

		return elastic.AppendCustom(nil, elastic.Metadata{ID: row.ID}, fields)
	}

	state, err := list.Type.Codec.JSON(view)
	row.State = string(state)
	return elastic.AppendDocument(nil, list, row), err
}

func customIndex() (*mirror.Custom, error) {
	layout, err := elastic.ParseLayout(`{"settings": {"auto_expand_replicas": "0-1"}, "mappings": {"properties": {
		"Customer": {"type": "keyword"}, "Status": {"type": "keyword"}, "Total": {"type": "double"},
		"PlacedAt": {"type": "date"}, "Articles": {"type": "text"}, "Notes": {"type": "text"}}}}`)
	return &mirror.Custom{Name: "custom", Version: 1, Layout: layout, Document: orderDocumentOf}, err
}

// orderDocument is a document of the customIndex.
type orderDocument struct {
	Customer, Status, Total string
	PlacedAt                time.Time
	Articles, Notes         []string
}

func orderDocumentOf(_ elastic.Row, view any, _ []any) any {
	state := view.(*orderv1.OrderState)
	result := orderDocument{
		Customer: state.GetCustomer(),
		Status:   state.GetStatus().String(),
		Total:    state.GetTotal().GetAmount(),
		PlacedAt: state.GetPlacedAt().AsTime(),
	}
	for _, line := range state.GetLines() {
		result.Articles = append(result.Articles, line.GetName())
	}

	for _, note := range state.GetNotes() {
		result.Notes = append(result.Notes, note.GetText())
	}

	return result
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
				requests[p][i].Add(event.StreamKey(d.id), int64(d.version), d.body)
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
