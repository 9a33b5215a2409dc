package measure

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
	cardv1 "github.com/cqrsflow/cqrsflow/docs/examples/giftcard/card/v1"
)

// cardsExecutable is built from internal/testkit/benchcards.
const cardsExecutable = "benchcards"

const (
	shops           = 100_000
	paymentsPerCard = 10
)

// payment returns the n-th payment of the workload. The step between shops is a prime, so that their order looks
// random.
func payment(n int) *cardv1.Spend {
	return &cardv1.Spend{Cents: int32(1 + n%5000), Shop: fmt.Sprintf("shop-%05d", n*7919%shops)}
}

// sumsCase groups the payments by the first keyBytes of their shops, which results in a number of rows.
type sumsCase struct {
	rows, keyBytes int
	programs       []string
}

var sumsCases = []sumsCase{
	{
		rows: 100, keyBytes: len("shop-00"),
		programs: []string{results.KafkaStreams, results.Cqrsflow, results.PresummedStreams, results.Projection},
	},
	{rows: shops, keyBytes: len("shop-00000"), programs: []string{results.Cqrsflow, results.Projection}},
}

// cards decides the commands, and pauses the history. Each turn starts its own process, which reads the same events.
var cards = &program{
	name: results.Cqrsflow, partitions: 2, prepare: prepareCards,
	commandLines: func(p *pipeline) map[string][]string {
		args := []string{p.built(cardsExecutable), "serve", "--roles", "command,api", "--http", "127.0.0.1:0"}
		return map[string][]string{"command": args}
	},
}

func prepareCards(ctx context.Context, p *pipeline) (layout, error) {
	p.useCqrsflow()
	p.trustTopic("card")
	addresses, err := freeAddresses(1)
	if err != nil {
		return layout{}, err
	}

	p.environ = append(p.environ,
		"CQRSFLOW_OPS_ADDR="+addresses[0], "CQRSFLOW_OPS_URL=http://"+addresses[0], "CQRSFLOW_TOKEN="+newName())
	return layout{eventsTopic: p.prefix + ".card.events"}, p.runCqrsflow(ctx, cardsExecutable, "topology", "apply")
}

// sums measures how fast the programs turn the events of one topic into sums in PostgreSQL.
func (b *bench) sums(ctx context.Context) error {
	return b.withPipeline(ctx, cards, results.PartSums, func(ctx context.Context, p *pipeline) error {
		if err := p.recordPayments(ctx); err != nil {
			return err
		}

		pause := []string{"consumer", "pause", "history", "--by", "benchmark"} // The peer has no history.
		if err := p.runCqrsflow(ctx, cardsExecutable, pause...); err != nil {
			return err
		}

		p.kill()
		for _, c := range sumsCases {
			programs := slices.DeleteFunc(slices.Clone(c.programs), func(name string) bool {
				return isOnStreams(name) && !slices.Contains(b.Programs, results.KafkaStreams)
			})
			for _, name := range alternate(programs, b.Rounds) {
				if err := p.measureSums(ctx, c, name); err != nil {
					return fmt.Errorf("%d sums of %s: %w", c.rows, name, err)
				}
			}
		}

		return nil
	})
}

func isOnStreams(name string) bool {
	return name == results.KafkaStreams || name == results.PresummedStreams
}

// recordPayments sends the commands, and waits for their events. A card's payments are spread over the whole log.
func (p *pipeline) recordPayments(ctx context.Context) error {
	header := kgo.RecordHeader{Key: "ce_type", Value: []byte("card.v1.Spend")}
	for n := 0; n < p.SumEvents && ctx.Err() == nil; n++ {
		body, _ := proto.Marshal(payment(n)) // is valid
		p.batching.Produce(ctx, &kgo.Record{
			Topic:   p.prefix + ".card.commands",
			Key:     []byte("card-" + strconv.Itoa(n%(p.SumEvents/paymentsPerCard))),
			Value:   body,
			Headers: []kgo.RecordHeader{{Key: "ce_id", Value: []byte(strconv.Itoa(n))}, header, contentTypeHeader},
		}, func(_ *kgo.Record, err error) {
			if err != nil {
				p.fail(fmt.Errorf("publish a command: %w", err))
			}
		})
	}

	events, err := p.servers.newClient(kgo.ConsumeTopics(p.eventsTopic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer events.Close()

	ctx, cancel := context.WithTimeout(ctx, time.Minute+time.Duration(p.SumEvents)*time.Millisecond)
	defer cancel()
	for count := 0; count < p.SumEvents; {
		fetches := events.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("wait for the events, of which there are %d: %w", count, err)
		}

		count += fetches.NumRecords()
	}

	return nil
}

// measureSums runs one turn on an empty database, from the first event that the program handles to the last sum.
func (p *pipeline) measureSums(ctx context.Context, c sumsCase, name string) error {
	want := map[string]int64{}
	var total int64
	for n := range p.SumEvents {
		spend := payment(n)
		want[spend.Shop[:c.keyBytes]] += int64(spend.Cents)
		total += int64(spend.Cents)
	}

	sales, err := p.startSums(ctx, c, name, total)
	if err != nil {
		return err
	}
	defer p.kill()

	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute+time.Duration(p.SumEvents)*time.Millisecond/5)
	defer cancel()
	began, err := p.awaitFirstEvent(ctx)
	if err != nil {
		return err
	}

	before, compiled := p.cpuTimes(), p.compilerTimes(false)
	last := payment(p.SumEvents - 1).Shop[:c.keyBytes]
	err = poll(ctx, func() (isDone bool, err error) { // The cheap condition comes first.
		err = p.db.QueryRow(ctx, `SELECT CASE WHEN (SELECT cents FROM `+sales+` WHERE shop = $1) = $2
			THEN (SELECT sum(cents) FROM `+sales+`) = $3 ELSE false END`, last, want[last], total).Scan(&isDone)
		if isMissingTable(err) {
			return false, nil
		}

		return isDone, err
	})
	if err != nil {
		return err
	}

	took := time.Since(began)
	compiling := p.compilerTimes(false).busiestSince(compiled)
	result := results.Result{
		Figure:   results.Figure{Part: results.PartSums, Case: strconv.Itoa(c.rows), Program: name},
		WarmUp:   results.WarmUp{Compilers: results.Round(compiling.Seconds()/took.Seconds(), 2)},
		Commands: p.SumEvents,
		Rate:     results.Round(float64(p.SumEvents)/took.Seconds(), 0),
		CPU:      p.cpuPerCommand(before, p.SumEvents),
	}
	log.Printf("%s, %d sums: %.0f events per second; CPU time in µs: %v", name, c.rows, result.Rate, result.CPU)
	if err := p.verifySums(ctx, sales, want); err != nil {
		return err
	}

	return p.record(result)
}

// startSums empties the database, and starts a program. It returns the name of the table or view with the sums.
func (p *pipeline) startSums(ctx context.Context, c sumsCase, name string, total int64) (sales string, err error) {
	_ = p.db.Close(ctx) // The database is dropped anyway.
	if err := p.servers.execute(ctx, "DROP DATABASE "+p.databaseName()+" WITH (FORCE)"); err != nil {
		return "", err
	}

	if err := errors.Join(p.openDatabase(ctx), os.RemoveAll(p.beganFile())); err != nil {
		return "", err
	}

	keyBytes := strconv.Itoa(c.keyBytes)
	if !isOnStreams(name) {
		model := map[string]string{results.Cqrsflow: "table", results.Projection: "sql"}[name]
		// These variables replace those of the previous turn.
		p.environ = append(p.environ, "BENCHCARDS_MODEL="+model, "BENCHCARDS_KEY_BYTES="+keyBytes)
		args := slices.Concat([]string{p.built(cardsExecutable), "serve", "--roles", "project"}, p.CqrsflowFlags)
		return p.schemaPrefix() + "_views.sales", p.startProcesses(map[string][]string{"project": args})
	}

	series := p.newSeries()
	for _, table := range []string{"warm_up", "sales"} {
		if err := p.createPeerTopic(ctx, series+"-"+table, nil); err != nil {
			return "", err
		}
	}

	args := p.java("Sums", p.eventsTopic, p.prefix+"-"+series, keyBytes, strconv.FormatInt(total, 10),
		strconv.FormatBool(name == results.PresummedStreams))
	return "sales", p.startProcesses(map[string][]string{results.KafkaStreams: args})
}

// beganFile is the file that a program creates when it handles its first event.
func (p *pipeline) beganFile() string { return filepath.Join(p.dir, "began") }

func (p *pipeline) awaitFirstEvent(ctx context.Context) (began time.Time, err error) {
	err = poll(ctx, func() (bool, error) {
		info, err := os.Stat(p.beganFile())
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		if err == nil {
			began = info.ModTime()
		}

		return true, err
	})
	return began, err
}

func (p *pipeline) verifySums(ctx context.Context, sales string, want map[string]int64) error {
	got := map[string]int64{}
	var shop string
	var cents int64
	rows, _ := p.db.Query(ctx, `SELECT shop, cents FROM `+sales) // ForEachRow returns the error.
	_, err := pgx.ForEachRow(rows, []any{&shop, &cents}, func() error {
		got[shop] = cents
		return nil
	})
	if err == nil && !maps.Equal(got, want) {
		return errors.New("the sums are wrong")
	}

	return err
}
