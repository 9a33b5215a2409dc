package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/imports/internal/load"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

// System is the system into which a file is imported.
type System struct {
	Settings *config.Settings
	Program  *program.Program
	Senders  producerserver.Senders
	// Client is for administrative requests. Kafka contains the options for further clients.
	Client *kgo.Client
	Kafka  []kgo.Opt
	Pool   pg.DB
}

type options struct {
	noWait  bool
	refused refusedFiles
}

// Run imports the file, and writes the report to out. It returns whether all rows have taken effect.
func (c *Checked) Run(ctx context.Context, system System, display *cmdline.Display, out io.Writer) (bool, error) {
	author := jobs.Author{Claimed: cmp.Or(system.Settings.Operator.By, cmdline.LocalUser())}
	report, err := c.run(jobs.WithAuthor(ctx, author), system, display, options{})
	if ctx.Err() == nil {
		report.write(out, "import: ")
	}

	return report.IsComplete(), err
}

func (c *Checked) run(ctx context.Context, system System, display *cmdline.Display, opts options) (*report, error) {
	shown := &observer{
		display: display,
		bar:     display.Bar("import", int64(c.plan.Rows)),
		refused: opts.refused,
		total:   int64(c.plan.Rows),
		printed: time.Now(),
	}
	defer shown.bar.Abandon()

	loadOptions := c.common.loadOptions()
	loadOptions.NoWait = opts.noWait
	sender := system.Senders.ForService(program.CommandLine)
	result, err := load.Run(ctx, load.Config{
		System: consumerinfo.System{
			Prefix: system.Settings.General.Prefix,
			Logs:   system.Program.ByName(),
			Client: system.Client,
			Kafka:  system.Kafka,
			Pool:   &system.Pool,
			Logger: slog.New(slog.DiscardHandler),
		},
		Plan:       c.plan,
		Reach:      c.reach,
		Sender:     sender,
		IsSigned:   sender.Signs(),
		ReadModels: readModelsOf(system),
		Observer:   shown,
		Options:    loadOptions,

		Deadlines:      c.deadlines,
		DeadlineSender: system.Senders.ForService(consumerserver.ReactorService),
	})
	if _, isNotStarted := errors.AsType[*load.NotStartedError](err); isNotStarted {
		err = fmt.Errorf("nothing was sent: %w", err)
	} else if err != nil {
		err = fmt.Errorf("the import has stopped: %w\nRepeat it to continue; no row takes effect twice", err)
	}

	err = cmp.Or(opts.refused.finish(), err)
	return &report{Files: c.readings(), Held: c.heldDeadlines(), Report: result}, err
}

func readModelsOf(system System) (models []load.ReadModel) {
	for _, consumer := range system.Program.Consumers(system.Settings) {
		if !consumer.Kind.IsReadModel() {
			continue
		}

		model := load.ReadModel{Name: consumer.Model.Name(), IsOptional: consumer.Off}
		for _, name := range consumer.Aggregates {
			model.Logs = append(model.Logs, aggregates.LogOf(system.Program.Logs, name).Name)
		}

		if len(model.Logs) == 0 {
			model.Logs = system.Program.Names()
		}

		models = append(models, model)
	}

	return models
}

// lineInterval is how often the progress is printed if there is no terminal for a bar.
const lineInterval = 10 * time.Second

// observer implements load.Observer.
type observer struct {
	display     *cmdline.Display
	bar         *cmdline.Bar
	refused     refusedFiles
	done, total int64
	printed     time.Time
}

func (o *observer) Decided(entry *plan.Entry, reason string) error {
	o.done += int64(len(entry.Places))
	o.bar.Add(len(entry.Places))
	if o.done == o.total {
		o.bar.Done()
	}

	if !o.display.ShowsBars() && time.Since(o.printed) >= lineInterval {
		o.printed = time.Now()
		fmt.Fprintf(o.display, "%s of %s rows\n", cmdline.Count(o.done), cmdline.Count(o.total))
	}

	if reason == "" {
		return nil
	}

	return o.refused.add(entry, reason)
}

func (o *observer) Waiting(consumer string) { fmt.Fprintf(o.display, "waiting for %s\n", consumer) }
