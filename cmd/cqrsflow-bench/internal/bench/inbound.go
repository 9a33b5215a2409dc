package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/inbound"
	"github.com/cqrsflow/cqrsflow/event"
	shoporder "github.com/cqrsflow/cqrsflow/examples/shop/order"
	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// inboundCallers is the number of concurrent calls of producer.Client. It equals the window of an inbound topic.
const inboundCallers = 4096

// benchInboundCmd is the subcommand "inbound".
type benchInboundCmd struct {
	benchFlags
	Records     int                 `default:"100000" help:"Number of records or commands in each measurement. Each places an order."`
	Rounds      int                 `default:"3" help:"How often each side is measured; the figures are medians."`
	Replication int                 `default:"1" help:"Replicas of the benchmark's topics."`
	Limit       time.Duration       `default:"3m" help:"Time after which no further iteration starts."`
	Settings    subcommand.Settings `embed:""`
}

func (c *benchInboundCmd) Run(env *subcommand.Env) error {
	if c.Records < 1 || c.Rounds < 1 {
		return subcommand.UsageErrorf("--records and --rounds are %d and %d; both must be at least 1",
			c.Records, c.Rounds)
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench inbound", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	shop := Shop{Replication: int16(c.Replication)}
	if shop.Kafka, err = settings.Kafka.Options(); err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		orders := Orders{Count: c.Records, Rounds: c.Rounds, Limit: c.Limit}
		shop.SQL = SQL{Run: run, Orders: orders, URL: settings.Postgres.URL}
		return RunInbound(env.Ctx, shop)
	})
}

// foreignOrder is the value of a record in the benchmark's foreign topic.
type foreignOrder struct{ ID, Customer, SKU string }

func (o foreignOrder) command() *orderv1.PlaceOrder {
	price := &typev1.Money{Amount: "11.77", Currency: "USD"}
	return &orderv1.PlaceOrder{Customer: o.Customer, Lines: []*orderv1.Line{{Sku: o.SKU, Quantity: 2, Price: price}}}
}

type placeCommand = inbound.Command[*orderv1.PlaceOrder]

func placeForeignOrder(_ context.Context, _ *kgo.Record, o foreignOrder) (placeCommand, error) {
	return placeCommand{Stream: event.StreamID(o.ID), ID: o.ID, Body: o.command()}, nil
}

// inboundBench contains the two sides of the benchmark "inbound".
type inboundBench struct {
	*application
	db    *Database
	topic string
	// count is the number of orders in a measurement. placed and written count the orders and records so far.
	count   int
	placed  atomic.Int64
	written int64
}

// RunInbound measures how many records of an inbound topic become accepted commands per second. The other side sends
// the same commands to the same application with producer.Client. It uses the Count, Rounds and Limit of cfg.
func RunInbound(ctx context.Context, cfg Shop) (*Report, error) {
	orders := cfg.Orders
	cfg.Count = 1 // The database needs no log of orders.
	db, err := cfg.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	cfg.Run = db.Run
	prefix := Name("-")
	b := &inboundBench{db: db, topic: prefix + "-foreign", count: orders.Count}
	spec := inbound.Spec{Name: "foreign", Topic: b.topic, BeginAt: consumers.Start, On: inbound.JSON(placeForeignOrder)}
	parts := []cqrsflow.Part{cqrsflow.Aggregate(shoporder.Aggregate), inbound.Part(spec)}
	b.application, err = cfg.startApplication(ctx, db, prefix, []string{"command", "api"}, parts, b.topic)
	if err != nil {
		return nil, err
	}
	defer b.stop()

	ours := &side{name: "inbound", run: b.throughTopic}
	client := &side{name: "producer.Client", run: b.throughClient}
	if err := cfg.alternate(ctx, orders.Rounds, orders.Limit, orders.Count, client, ours); err != nil {
		return nil, err
	}

	report := &Report{
		Bench:  "inbound",
		Inputs: map[string]any{"records": orders.Count, "rounds": len(ours.rates), "callers": inboundCallers},
		Ours:   Figures{Rate: median(ours.rates)},
		Bare:   Figures{Rate: median(client.rates)},
	}
	return report.finish(), nil
}

func (b *inboundBench) nextOrder() foreignOrder {
	return foreignOrder{ID: fmt.Sprint("o-", b.placed.Add(1)), Customer: "ada", SKU: "cd-1"}
}

func (b *inboundBench) throughClient(ctx context.Context) (time.Duration, error) {
	orders, err := cqrsflow.Client(b.App, shoporder.Aggregate)
	if err != nil {
		return 0, err
	}

	return timeCalls(ctx, inboundCallers, b.count, func(ctx context.Context) error {
		next := b.nextOrder()
		_, err := orders.Do(ctx, event.StreamID(next.ID), next.command())
		return err
	})
}

// throughTopic includes the time for writing the records, which overlaps with reading them.
func (b *inboundBench) throughTopic(ctx context.Context) (time.Duration, error) {
	records := make([]*kgo.Record, b.count)
	for i := range records {
		next := b.nextOrder()
		value, _ := json.Marshal(next) // strings cannot fail to marshal
		records[i] = &kgo.Record{Topic: b.topic, Key: []byte(next.ID), Value: value}
	}

	began := time.Now()
	if err := b.env.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return 0, err
	}

	b.written += int64(b.count)
	schemas := pgschema.Names{Prefix: b.env.prefix}
	inbounds := pgx.Identifier{schemas.Of("inbound"), "inbounds"}.Sanitize()
	jobs := pgx.Identifier{schemas.Of("meta"), "jobs"}.Sanitize()
	err := poll(ctx, func() (bool, error) {
		var read, stored int64
		err := b.db.Store.Pool().QueryRow(ctx, `SELECT coalesce(sum(next), 0), (SELECT count(*) FROM `+jobs+`)
			FROM `+inbounds+`, unnest(offsets) AS next`).Scan(&read, &stored)
		if err == nil && stored > 0 {
			err = fmt.Errorf("%d records were not accepted", stored)
		}

		return read >= b.written, err
	})

	return time.Since(began), err
}
