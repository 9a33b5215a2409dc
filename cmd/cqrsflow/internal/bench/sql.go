package bench

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/consumers/runner/states"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/collection"
)

// SQL configures the benchmark "sql". Zero values mean the defaults, which are in the comments.
type SQL struct {
	Run
	Orders
	// URL is that of a PostgreSQL database whose user may create others. The benchmark uses its own database, which it
	// removes afterwards. Required.
	URL string
}

// RunSQL measures how many orders per second the read model "orders" projects into PostgreSQL, against only upserting
// the resulting rows, batch by batch.
func RunSQL(ctx context.Context, c SQL) (*Report, error) {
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
	return d.throughput(ctx, c, log)
}

func (d *database) throughput(ctx context.Context, c SQL, log [][]batch) (*Report, error) {
	written, err := rows(d.orders.Type, log)
	if err != nil {
		return nil, err
	}
	bareRows := make([][][]any, len(log))
	for p := range written {
		for _, w := range written[p] {
			columns, err := columnsOf(d.orders, w)
			if err != nil {
				return nil, err
			}
			bareRows[p] = append(bareRows[p], columns)
		}
	}
	inputs := c.inputs(log, written)
	model := states.Model{Collection: d.orders}
	sink, err := d.store.Sink(model, 1)
	if err != nil {
		return nil, err
	}
	if _, err := d.store.Pool().Exec(ctx, `CREATE SCHEMA bare; CREATE TABLE bare.states (LIKE cqrsflow_orders_v1.states INCLUDING ALL)`); err != nil {
		return nil, fmt.Errorf("create the bare loop's table: %w", err)
	}
	ours := &side{name: "projection", run: func(ctx context.Context) (time.Duration, error) {
		if err := d.store.Reset(ctx, model, 1); err != nil {
			return 0, err
		}
		d.settle(ctx)
		return project(ctx, sink, log, false)
	}}
	bare := &side{name: "bare upserts", run: func(ctx context.Context) (time.Duration, error) {
		if _, err := d.store.Pool().Exec(ctx, "TRUNCATE bare.states"); err != nil {
			return 0, err
		}
		d.settle(ctx)
		began := time.Now()
		err := each(ctx, len(bareRows), func(ctx context.Context, p int) error {
			for _, columns := range bareRows[p] {
				if _, err := d.store.Pool().Exec(ctx, bareUpsert, columns...); err != nil {
					return err
				}
			}
			return nil
		})
		return time.Since(began), err
	}}
	if err := c.alternate(ctx, c.Rounds, c.Limit, c.Count, ours, bare); err != nil {
		return nil, err
	}
	inputs["rounds"] = len(ours.rates)
	r := &Report{Bench: "sql", Inputs: inputs, Ours: Figures{Rate: median(ours.rates)}, Bare: Figures{Rate: median(bare.rates)}}
	return r.finish(), nil
}

// database is the benchmark's own database.
type database struct {
	run  Run
	name string
	// url is that of the database.
	url    string
	admin  *pgx.Conn
	store  *pgstore.Store
	orders *collection.Collection
}

func openDatabase(ctx context.Context, run Run, at string) (d *database, err error) {
	u, err := url.Parse(at)
	if err != nil {
		return nil, fmt.Errorf("%w: the PostgreSQL URL is not valid", event.ErrConfig) // it may contain a password, so it is not quoted
	}
	d = &database{run: run}
	if d.orders, err = collection.New(orderType, listed); err != nil {
		return nil, err
	}
	admin, err := pgxpool.ParseConfig(at) // the URL may contain parameters of a pool
	if err != nil {
		return nil, fmt.Errorf("%w: the PostgreSQL URL: %w", event.ErrConfig, err)
	}
	if d.admin, err = pgx.ConnectConfig(ctx, admin.ConnConfig); err != nil {
		return nil, fmt.Errorf("%w: PostgreSQL: %w", event.ErrUnavailable, err)
	}
	database := name("_")
	if _, err := d.admin.Exec(ctx, "CREATE DATABASE "+database); err != nil {
		d.close()
		return nil, fmt.Errorf("a database for the benchmark: %w", err)
	}
	d.name = database
	u.Path = "/" + database
	d.url = u.String()
	if err := pgstore.Migrate(ctx, pgstore.Config{URL: d.url}, states.Model{Collection: d.orders}); err != nil {
		d.close()
		return nil, err
	}
	if d.store, err = pgstore.Open(ctx, pgstore.Config{URL: d.url, Logger: run.Logger}); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// close removes the database, even if the benchmark was interrupted.
func (d *database) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if d.store != nil {
		d.store.Close()
	}
	var err error
	if d.name != "" {
		_, err = d.admin.Exec(ctx, "DROP DATABASE "+d.name+" WITH (FORCE)")
	}
	if err = errors.Join(err, d.admin.Close(ctx)); err != nil {
		d.run.Logger.Warn("removing the benchmark's database", "database", d.name, "error", err)
	}
}

// settle makes the server write pending data of one side to disk, so that this does not slow down the next. If the user
// lacks the permission, the measurements are noisier.
func (d *database) settle(ctx context.Context) { _, _ = d.store.Pool().Exec(ctx, "CHECKPOINT") }

// bareUpsert writes the rows of a batch, given as one array per column.
const bareUpsert = `INSERT INTO bare.states (id, version, owner, state, created_at, updated_at, snapshot, words, bytes)
	SELECT id, version, owner, state::jsonb, created_at, updated_at, snapshot, words::tsvector, octet_length(state)
	FROM unnest($1::text[], $2::bigint[], $3::text[], $4::text[], $5::timestamptz[], $6::timestamptz[], $7::bytea[], $8::text[])
		AS u (id, version, owner, state, created_at, updated_at, snapshot, words)
	ON CONFLICT (id) DO UPDATE SET version = excluded.version, owner = excluded.owner, state = excluded.state,
		updated_at = excluded.updated_at, snapshot = excluded.snapshot, words = excluded.words, bytes = excluded.bytes`

// columnsOf returns what the read model stores of the rows, as one array per column.
func columnsOf(of *collection.Collection, rows []row) ([]any, error) {
	n := len(rows)
	ids, versions, owners, shown := make([]string, n), make([]int64, n), make([]string, n), make([]string, n)
	created, updated, snapshots, words := make([]time.Time, n), make([]time.Time, n), make([][]byte, n), make([]string, n)
	for i, r := range rows {
		state, err := of.Type.Codec.JSON(of.Type.View(r.State))
		if err == nil {
			snapshots[i], err = of.Type.Codec.EncodeState(nil, r.State)
		}
		if err != nil {
			return nil, err
		}
		ids[i], versions[i], owners[i], shown[i] = string(r.id), int64(r.Version), of.Type.OwnerOf(r.id, r.State), string(state)
		created[i], updated[i], words[i] = r.created, r.RecordedTime, of.Vector(r.id, of.Type.View(r.State).(proto.Message))
	}
	return []any{ids, versions, owners, shown, created, updated, snapshots, words}, nil
}
