package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/engine/pgmodel"
	"github.com/cqrsflow/cqrsflow/internal/engine/rebuild"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/processor"
	"github.com/cqrsflow/cqrsflow/internal/security/secret"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/personaldata"
)

// benchPersonalCmd is the subcommand "personal".
type benchPersonalCmd struct {
	benchFlags
	Commands    int                 `default:"50000" help:"Number of commands in each measurement. Each has a new subject."`
	Clients     int                 `default:"512" help:"Number of clients. Each sends a command when the row of its previous command can be read."`
	Rounds      int                 `default:"3" help:"How often each side is measured; the figures are medians."`
	Subjects    int                 `help:"Measure only the side with marks, once, with this many subjects. Use it to find the peak memory."`
	Replication int                 `default:"1" help:"Replicas of the benchmark's topics."`
	Settings    subcommand.Settings `embed:""`
}

func (c *benchPersonalCmd) Run(env *subcommand.Env) error {
	if min(c.Commands, c.Clients, c.Rounds) < 1 || c.Subjects < 0 {
		err := errors.New("--commands, --clients, --rounds and --subjects must be at least 1")
		return subcommand.UsageError{Err: err}
	}

	settings, err := c.Settings.Find(env, "cqrsflow-bench personal", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	cfg := Personal{Commands: c.Commands, Clients: c.Clients, Iterations: c.Rounds}
	if c.Subjects > 0 {
		cfg = Personal{Commands: c.Subjects, Clients: c.Clients, Iterations: 1, OnlyMarked: true}
	}

	cfg.Replication = int16(c.Replication)
	if cfg.Kafka, err = settings.Kafka.Options(); err != nil {
		return err
	}

	return c.Measure(env, func(run Run) (Result, error) {
		cfg.SQL = SQL{Run: run, URL: settings.Postgres.URL}
		return RunPersonal(env.Ctx, cfg)
	})
}

// Personal configures the benchmark "personal".
type Personal struct {
	// Shop contains the servers. Its loads and turns are not used.
	Shop
	// Commands is the number of commands in a measurement, and Clients the number of their concurrent senders.
	Commands, Clients int
	// Iterations is how often each side is measured.
	Iterations int
	// OnlyMarked leaves out the side without marks.
	OnlyMarked bool
}

// PersonalReport is the result of the benchmark "personal".
type PersonalReport struct {
	// Results compare the side with marks (Ours) with the side without marks (Bare).
	Results []*Report `json:"results"`
	// Subjects is the number of data subjects at the end.
	Subjects int `json:"subjects"`
	// PeakMemoryMiB is the peak resident memory of this process, which has all roles and the clients. It is 0 if the
	// platform does not report it.
	PeakMemoryMiB int64 `json:"peakMemoryMiB"`
}

// Table writes the report as a table.
func (r *PersonalReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "personal\twith marks/s\twithout/s\tratio\tCPU µs with marks\twithout")
	for _, result := range r.Results {
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\n", result.Bench, formatCell(result.Ours.Rate, 0),
			formatCell(result.Bare.Rate, 0), formatCell(result.Ratio, 2),
			formatCell(result.Ours.CPU, 1), formatCell(result.Bare.CPU, 1))
	}

	fmt.Fprintf(tw, "\nThe peak resident memory was %d MiB, with %d subjects.\n", r.PeakMemoryMiB, r.Subjects)
	return tw.Flush()
}

// personAggregate returns an aggregate in which the message P is the command, the event and the state.
func personAggregate[P proto.Message](name string) *decider.Aggregate[P] {
	return decider.New[P](name,
		decider.Handle(func(_ decider.CommandInfo, _, command P) (decider.Events, error) {
			return decider.Events{command}, nil
		}, decider.Named("record")),
		decider.Apply(func(state, e P) { proto.Merge(state, e) }))
}

var (
	markedPersons = personAggregate[*hotelv1.MarkedPerson]("marked")
	plainPersons  = personAggregate[*hotelv1.PlainPerson]("plain")
)

// personalBench contains the application of the benchmark "personal".
type personalBench struct {
	Personal
	*application
	// process is the application's process, once it has started.
	process *app.Process
	server  *httptest.Server
	// sent counts the commands of both sides, and restores the restores.
	sent     atomic.Int64
	restores uint32
}

// RunPersonal compares two aggregates that differ only in their marks. It measures commands from HTTP to the row of the
// list, a rebuild of the list, and a restore of the processor's local stores from the events.
func RunPersonal(ctx context.Context, cfg Personal) (*PersonalReport, error) {
	cfg.Orders = Orders{Count: 1} // The database needs no log of orders.
	db, err := cfg.Open(ctx)
	if err != nil {
		return nil, err
	}
	defer db.Close()

	cfg.Run = db.Run
	b := &personalBench{Personal: cfg}
	b.application, err = cfg.startApplication(ctx, db, Name("-"), []string{"command", "project", "api"}, b.parts())
	if err != nil {
		return nil, err
	}
	defer b.stop()

	b.server = httptest.NewServer(b.application)
	defer b.server.Close()

	subjects := cfg.Commands * cfg.Iterations
	commands, err := b.compare(ctx, "commands", cfg.Commands, b.sendCommands)
	if err != nil {
		return nil, err
	}

	rebuilds, err := b.compare(ctx, "rebuild of the list", subjects, b.rebuildList)
	if err != nil {
		return nil, err
	}

	b.halt()
	restores, err := b.compare(ctx, "restore of the local stores", subjects, b.restoreStores)
	if err != nil {
		return nil, err
	}

	results := []*Report{commands, rebuilds, restores}
	return &PersonalReport{Results: results, Subjects: subjects, PeakMemoryMiB: peakMemory() >> 20}, nil
}

func (b *personalBench) parts() []cqrsflow.Part {
	keepProcess := func(p *app.Process) error {
		b.process = p
		return nil
	}
	return []cqrsflow.Part{
		cqrsflow.Aggregate(markedPersons, cqrsflow.List("email", "country")),
		cqrsflow.Aggregate(plainPersons, cqrsflow.List("email", "country")),
		cqrsflow.Policies(`@id("bench") permit (principal, action, resource);`),
		personaldata.Config{Keys: secret.GenerateText("bench")}.Part(),
		app.FeaturePart(app.Feature{Name: "bench", Start: keepProcess}),
	}
}

// compare measures work on the given number of records for both aggregates, in turns.
func (b *personalBench) compare(
	ctx context.Context,
	name string,
	records int,
	work func(context.Context, *aggregates.Type) (time.Duration, error),
) (*Report, error) {
	cpu := map[string][]float64{}
	sideOf := func(typ *aggregates.Type) *side {
		return &side{name: typ.Name, run: func(ctx context.Context) (time.Duration, error) {
			before := processCPU()
			took, err := work(ctx, typ)
			cpu[typ.Name] = append(cpu[typ.Name], perRecord(processCPU()-before, records))
			return took, err
		}}
	}
	marked := sideOf(aggregates.MustTypeOf(markedPersons))
	plain := sideOf(aggregates.MustTypeOf(plainPersons))
	sides := []*side{marked, plain}
	if b.OnlyMarked {
		sides = sides[:1]
	}

	// Every iteration must run, because the later measurements count on its events.
	const noLimit = 24 * time.Hour
	if err := b.alternate(ctx, b.Iterations, noLimit, records, sides...); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	report := &Report{
		Bench:  name,
		Inputs: map[string]any{"records": records, "rounds": b.Iterations},
		Ours:   Figures{Rate: median(marked.rates), CPU: median(cpu[marked.name])},
		Bare:   Figures{Rate: median(plain.rates), CPU: median(cpu[plain.name])},
	}
	return report.finish(), nil
}

// sendCommands records new persons, and reads their rows.
func (b *personalBench) sendCommands(ctx context.Context, typ *aggregates.Type) (time.Duration, error) {
	return timeCalls(ctx, b.Clients, b.Commands, func(ctx context.Context) error { return b.recordPerson(ctx, typ) })
}

func (b *personalBench) recordPerson(ctx context.Context, typ *aggregates.Type) error {
	number := b.sent.Add(1)
	url := fmt.Sprintf("%s/v1/%s/p-%d", b.server.URL, typ.Plural, number)
	body := fmt.Appendf(nil, `{"name": "Person %d", "email": "person-%[1]d@example.org", `+
		`"address": "%[1]d Long Street, 12345 Springfield", "country": "DE"}`, number)
	return sendAndRead(ctx, url, "record", number, body)
}

// rebuildList builds a new version of a list. The time includes a few seconds in which the version waits for its start
// and for the switch, so compare the CPU times if there are few events.
func (b *personalBench) rebuildList(ctx context.Context, typ *aggregates.Type) (time.Duration, error) {
	models := b.process.Program.ReadModels()
	list := slices.IndexFunc(models, func(p pgmodel.Projection) bool { return p.Model.Name() == typ.Plural })
	versions, err := b.process.Store.Versions(models[list].Model)
	if err != nil {
		return 0, err
	}

	began := time.Now()
	building, _, err := versions.Begin(ctx)
	if err != nil {
		return 0, err
	}

	isActive := func(v rebuild.Version) bool { return v.Number == building.Number && v.State == operator.VersionActive }
	err = poll(ctx, func() (bool, error) {
		all, err := versions.Versions(ctx)
		return slices.ContainsFunc(all, isActive), err
	})

	return time.Since(began), err
}

// restoreStores runs a processor until it has restored all partitions. The aggregate has a new version each time, so
// the processor cannot use snapshots. The time excludes joining the consumer group.
func (b *personalBench) restoreStores(ctx context.Context, typ *aggregates.Type) (time.Duration, error) {
	cipher, release, err := b.process.Program.OpenCipher(b.process.Settings)
	if err != nil {
		return 0, err
	}
	defer release()

	dir, err := os.MkdirTemp(b.env.dir, "restore-")
	if err != nil {
		return 0, err
	}

	b.restores++
	changed := *typ
	changed.Version += b.restores
	runCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := restoreTimer{done: cancel}
	restoring, err := processor.NewProcessor(processor.Config{
		Kafka:    b.Kafka,
		Prefix:   b.env.prefix,
		Types:    []*aggregates.Type{&changed},
		Dir:      dir,
		Instance: "restore",
		Cipher:   cipher,
		Hooks:    processor.Hooks{Restored: timer.restored},
		Logger:   b.Logger,
	})
	if err != nil {
		return 0, err
	}

	err = restoring.Run(runCtx)
	return timer.ended.Sub(timer.began), errors.Join(err, ctx.Err())
}

// restoreTimer measures from the beginning of the first partition's restore to the end of the last.
type restoreTimer struct {
	// done is called when all partitions have been restored.
	done func()

	mu           sync.Mutex
	partitions   int
	began, ended time.Time
}

// restored implements processor.Hooks.Restored.
func (r *restoreTimer) restored(_ string, _ int32, _ int64, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = time.Now()
	if began := r.ended.Add(-took); r.partitions == 0 || began.Before(r.began) {
		r.began = began
	}

	r.partitions++
	if r.partitions == componentPartitions {
		r.done()
	}
}
