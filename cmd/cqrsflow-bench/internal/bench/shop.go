package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// warmUpClients is enough to use all partitions, and to fill the pools of connections.
const warmUpClients = 32

// idleDelay precedes a turn without load. Consumers commit their offsets up to a second after the previous load, and
// those requests are not a cost of the idle system.
const idleDelay = 2 * time.Second

// Shop configures the benchmark "shop". A zero field selects its default.
type Shop struct {
	SQL
	// Kafka contains the options for connecting to Kafka. Required.
	Kafka []kgo.Opt
	// Features are added to the contender "shop".
	Features []*program.Feature
	// Contenders are the names of the programs to measure. Required.
	Contenders []string
	// Loads are measured one after the other. Required.
	Loads []Load
	// Rounds is how often each contender is set up. The default is 1.
	Rounds int
	// Turns is how often a contender is measured at each load in each round. The default is 1.
	Turns int
	// Turn is the duration of each measurement. The default is 5 seconds.
	Turn time.Duration
	// WarmUp is the duration of the load that precedes a contender's turns. The default is none.
	WarmUp time.Duration
	// Replication is the replication factor of the topics. The default is the number of brokers, but at most 3.
	Replication int16
	// TopicPartitions and Workers override the settings "partitions" and "processor.workers".
	TopicPartitions, Workers int
	// TableConnections is the size of the pool of the table of events. The default is 8.
	TableConnections int

	// peerPartitions is the number of partitions of the outbox's and the bare pipeline's topics.
	peerPartitions int
}

// RunShop measures the commands of the sample shop, from the HTTP request until the order's row can be read. Only one
// contender exists at a time, because even idle partitions take CPU time from the brokers.
func RunShop(ctx context.Context, cfg Shop) (*ShopReport, error) {
	inputs, err := cfg.resolve(ctx)
	if err != nil {
		return nil, err
	}

	if !inputs.SynchronousStandby && slices.Contains(cfg.Contenders, tableContender) {
		cfg.Logger.Warn(noStandbyWarning, "see", "benchmarks/postgres.sh")
	}

	var all []*results
	for _, name := range cfg.Contenders {
		all = append(all, &results{report: ContenderReport{Name: name}, turns: map[Load][]turn{}})
	}

	sequence := slices.Clone(all)
	for range cfg.Rounds {
		for _, contender := range sequence {
			if err := cfg.runContender(ctx, contender); err != nil {
				return nil, fmt.Errorf("contender %s: %w", contender.report.Name, err)
			}
		}

		slices.Reverse(sequence) // Brokers become faster as they warm up, which favours the last contender.
	}

	report := &ShopReport{Bench: "shop", Inputs: inputs}
	for _, contender := range all {
		for _, load := range cfg.Loads {
			contender.report.Loads = append(contender.report.Loads, newLoadReport(load, contender.turns[load]))
		}

		report.Contenders = append(report.Contenders, contender.report)
	}

	return report, nil
}

// results collects the measurements of one contender in all rounds.
type results struct {
	report ContenderReport
	turns  map[Load][]turn
}

// resolve checks the configuration, fills in its defaults, and returns the parameters that are in effect.
func (c *Shop) resolve(ctx context.Context) (ShopInputs, error) {
	if len(c.Contenders) == 0 {
		return ShopInputs{}, fmt.Errorf("%w: the benchmark needs a contender", event.ErrConfig)
	}

	for _, name := range c.Contenders {
		if contenders[name] == nil {
			return ShopInputs{}, fmt.Errorf("%w: there is no contender %q", event.ErrConfig, name)
		}
	}

	c.Run = c.Run.withDefaults()
	c.Rounds = cmp.Or(c.Rounds, 1)
	c.Turns = cmp.Or(c.Turns, 1)
	c.Turn = cmp.Or(c.Turn, 5*time.Second)
	c.TableConnections = cmp.Or(c.TableConnections, 8)
	brokers, err := countBrokers(ctx, c.Kafka)
	if err != nil {
		return ShopInputs{}, fmt.Errorf("%w: Kafka: %w", event.ErrUnavailable, err)
	}

	c.Replication = cmp.Or(c.Replication, int16(min(brokers, 3)))
	settings, err := config.Load(config.Input{AppConfig: c.tuning(), Environ: os.Environ()})
	if err != nil {
		return ShopInputs{}, err
	}

	c.peerPartitions = settings.Topology.Partitions
	hasStandby, err := hasSynchronousStandby(ctx, c.URL)
	if err != nil {
		return ShopInputs{}, fmt.Errorf("look for a standby: %w", err)
	}

	return ShopInputs{
		Rounds:             c.Rounds,
		Turns:              c.Turns,
		TurnSeconds:        c.Turn.Seconds(),
		WarmUpSeconds:      c.WarmUp.Seconds(),
		Replication:        c.Replication,
		Partitions:         settings.Topology.Partitions,
		Workers:            settings.Processor.Workers,
		TableConnections:   c.TableConnections,
		SynchronousStandby: hasStandby,
	}, nil
}

func countBrokers(ctx context.Context, kafka []kgo.Opt) (int, error) {
	cl, err := kafkaclient.New(kafka...)
	if err != nil {
		return 0, err
	}
	defer cl.Close()

	brokers, err := kadm.NewClient(cl).ListBrokers(ctx)
	return len(brokers), err
}

func hasSynchronousStandby(ctx context.Context, url string) (bool, error) {
	conn, err := connect(ctx, url)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close(ctx) }() // the connection has only read

	// A user without the role pg_monitor sees that a standby is connected, but not its state.
	var found bool
	err = conn.QueryRow(ctx, `SELECT current_setting('synchronous_standby_names') <> '' AND EXISTS (
		SELECT FROM pg_stat_replication WHERE sync_state IN ('sync', 'quorum') OR sync_state IS NULL)`).Scan(&found)
	return found, err
}

// connect opens a single connection. The URL may contain parameters of a pool.
func connect(ctx context.Context, url string) (*pgx.Conn, error) {
	cfg, err := pg.Database{URL: url}.Config()
	if err != nil {
		return nil, err
	}

	return pgx.ConnectConfig(ctx, cfg.ConnConfig)
}

// runContender sets up a contender, measures it, and removes it.
func (c *Shop) runContender(ctx context.Context, into *results) error {
	// If the contender's background work fails, requests or the wait for the backlog would not end.
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	began := time.Now()
	s := &setup{cfg: c, fail: fail}
	defer s.close()
	err := s.start(ctx, into.report.Name)
	if err == nil {
		into.report.SetupSeconds = time.Since(began).Round(time.Millisecond).Seconds()
		err = c.measure(ctx, s, into)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	return err
}

// measure runs the warm-up and the turns of one round.
func (c *Shop) measure(ctx context.Context, s *setup, into *results) (err error) {
	total := c.Turns * len(c.Loads)
	c.Progress(into.report.Name, 0, total)
	runtime.GC() // so that the garbage of one contender does not slow down the next
	if _, err := s.meter.turn(ctx, &s.target, Load{Clients: warmUpClients}, c.WarmUp); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}

	if into.report.AtStart, err = s.meter.readFootprint(ctx); err != nil {
		return err
	}

	for i := range total {
		load := c.Loads[i%len(c.Loads)]
		if load == (Load{}) {
			if err := backoff.Sleep(ctx, idleDelay); err != nil {
				return err
			}
		}

		measured, err := s.meter.turn(ctx, &s.target, load, c.Turn)
		if err != nil {
			return fmt.Errorf("%s: %w", load, err)
		}

		into.turns[load] = append(into.turns[load], measured)
		c.Progress(into.report.Name, i+1, total)
	}

	into.report.AtEnd, err = s.meter.readFootprint(ctx)
	return err
}
