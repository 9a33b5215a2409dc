package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/elasticsearch/mirror"
	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
)

// Search configures the benchmark "search". Zero values mean the defaults, which are in the comments.
type Search struct {
	Run
	Orders
	// URL is that of a PostgreSQL database, as for SQL. Required.
	URL string
	// Elasticsearch configures the client; URLs is required. The benchmark uses its own prefix, and removes its indexes
	// afterwards.
	Elasticsearch mirror.ClientConfig
}

// RunSearch measures how many orders per second are indexed in Elasticsearch from the log and the rows, against only
// sending the resulting documents in bulk requests that were built before.
func RunSearch(ctx context.Context, c Search) (*Report, error) {
	c.Run, c.Orders = c.Run.withDefaults(), c.Orders.withDefaults()
	c.Progress("generating events", 0, c.Count)
	log, err := c.log()
	if err != nil {
		return nil, err
	}
	d, err := openDatabase(ctx, c.Run, c.URL)
	if err != nil {
		return nil, err
	}
	defer d.close()
	written, err := rows(d.orders.Type, log)
	if err != nil {
		return nil, err
	}
	filled, err := d.store.Sink(states.Model{Collection: d.orders}, 1)
	if err != nil {
		return nil, err
	}
	if _, err := project(ctx, filled, log, false); err != nil {
		return nil, err
	}
	c.Elasticsearch.Prefix = name("-")
	def(&c.Elasticsearch.Timeout, 2*time.Minute) // a slow server must be measured, too
	client, err := mirror.Connect(c.Elasticsearch)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	inputs := c.inputs(log, written)
	requests, err := requestsOf(d, written)
	if err != nil {
		return nil, err
	}
	index := mirror.Index{Collection: d.orders, Client: client}
	if err := pgstore.Migrate(ctx, pgstore.Config{URL: d.url}, index); err != nil {
		return nil, err
	}
	recorded, err := d.store.Versions(index)
	if err != nil {
		return nil, err
	}
	versions := mirror.NewVersions(d.store, recorded, index, c.Logger)
	ours := &side{name: "projection", run: func(ctx context.Context) (time.Duration, error) {
		if err := d.store.Reset(ctx, index, 1); err != nil {
			return 0, err
		}
		defer removeIndexes(ctx, c.Run, client)
		sink, err := versions.Prepare(ctx, 1)
		if err != nil {
			return 0, err
		}
		return project(ctx, sink, log, true)
	}}
	bare := &side{name: "bare bulk requests", run: func(ctx context.Context) (time.Duration, error) {
		index := client.Name("bare")
		if _, err := client.Create(ctx, index, d.orders); err != nil {
			return 0, err
		}
		defer removeIndexes(ctx, c.Run, client)
		return sendAll(ctx, client, index, requests)
	}}
	if err := c.alternate(ctx, c.Rounds, c.Limit, c.Count, ours, bare); err != nil {
		return nil, err
	}
	inputs["rounds"] = len(ours.rates)
	r := &Report{Bench: "search", Inputs: inputs, Ours: Figures{Rate: median(ours.rates)}, Bare: Figures{Rate: median(bare.rates)}}
	return r.finish(), nil
}

// removeIndexes removes the benchmark's indexes, even if it was interrupted.
func removeIndexes(ctx context.Context, run Run, client *mirror.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	names, err := client.List(ctx, "")
	for _, index := range names {
		err = errors.Join(err, client.Delete(ctx, index))
	}
	if err != nil {
		run.Logger.Warn("removing the benchmark's indexes", "error", err)
	}
}

// document is what is sent of a row.
type document struct {
	id      event.StreamID
	version event.Version
	body    []byte
}

// requestsOf returns the documents of the last row of each order, by partition and batch.
func requestsOf(d *database, written [][][]row) ([][][]document, error) {
	out := make([][][]document, len(written))
	for p := range written {
		last := map[event.StreamID]event.Version{}
		for _, batch := range written[p] {
			for _, r := range batch {
				last[r.id] = r.Version
			}
		}
		for _, batch := range written[p] {
			var documents []document
			for _, r := range batch {
				if last[r.id] != r.Version {
					continue
				}
				state, err := d.orders.Type.Codec.JSON(d.orders.Type.View(r.State))
				if err != nil {
					return nil, err
				}
				body := mirror.AppendDocument(nil, d.orders, mirror.Row{ID: r.id, Version: r.Version, Owner: d.orders.Type.OwnerOf(r.id, r.State),
					State: string(state), Created: r.created, Updated: r.RecordedTime})
				documents = append(documents, document{r.id, r.Version, body})
			}
			out[p] = append(out[p], documents)
		}
	}
	return out, nil
}

// sendAll sends one request per batch. The time to build the requests does not count.
func sendAll(ctx context.Context, client *mirror.Client, index string, documents [][][]document) (time.Duration, error) {
	requests := make([][]mirror.Bulk, len(documents))
	for p := range documents {
		requests[p] = make([]mirror.Bulk, len(documents[p]))
		for i := range documents[p] {
			for _, d := range documents[p][i] {
				requests[p][i].Add(d.id, d.version, d.body)
			}
		}
	}
	began := time.Now()
	err := each(ctx, len(requests), func(ctx context.Context, p int) error {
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
