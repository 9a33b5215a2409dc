package compare

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/variants/compare/internal/replay"
)

type compareCmd struct {
	cmdline.OutputFlags
	Aggregate     string           `arg:"" help:"The aggregate type, such as order."`
	Control       string           `help:"Baseline variant. The default is the variant that is live, according to the latest decision in the log."`
	Candidate     string           `help:"Variant to evaluate. The default is the first variant other than the baseline."`
	Served        string           `help:"Variant that was the default for those commands whose outcomes do not record it. It also becomes the default of --control."`
	From          time.Time        `help:"Compare only commands that were decided from this time (RFC 3339) or day on."`
	To            time.Time        `help:"Compare only commands that were decided before this time (RFC 3339) or day."`
	EffectiveFrom time.Time        `help:"Compare only commands with an effective time from this time (RFC 3339) or day on. Use it for imported history."`
	EffectiveTo   time.Time        `help:"Compare only commands with an effective time before this time (RFC 3339) or day."`
	Streams       int              `help:"Number of streams to compare, chosen by a hash of their IDs, so that they are the same each time; 0 for all."`
	Whole         bool             `help:"Replay the commands from outside through all aggregates, reactors and deadlines, once for each variant."`
	Diverge       bool             `help:"Let each variant continue from the state that its own decisions lead to, instead of judging each decision on the state that was live."`
	Ignore        []string         `placeholder:"FIELD" help:"Fields of events whose differences do not count, such as OrderPaid.shipping, or lines.name for all event types that have it."`
	Metric        []string         `help:"Metrics to compare. The default is all metrics of the aggregate type, or with --whole of the application."`
	HTML          string           `name:"html" type:"path" placeholder:"FILE" help:"Also write the report to an HTML page."`
	MaxDiff       string           `name:"max-diff" placeholder:"SHARE" help:"Exit with code 1 if a larger share of commands is decided differently, such as 0.01 or 1%."`
	MaxSlowdown   string           `name:"max-slowdown" placeholder:"RATIO" help:"Exit with code 1 if the candidate is significantly slower than this, such as 1.1 (times) or 10%."`
	Budget        time.Duration    `default:"1s" help:"Time limit of one decision. A variant that exceeds it is left out."`
	Examples      int              `default:"3" help:"Number of examples to show for each difference, 1 to 100."`
	Settings      cmdline.Settings `embed:""`

	metrics []Metric
}

func (c *compareCmd) Run(e *cmdline.Env) error {
	cfg, thresholds, err := c.config(e)
	if err != nil {
		return err
	}

	s, err := c.Settings.Find(e, "compare", "kafka.brokers")
	if err != nil {
		return err
	}

	cfg.Prefix = s.General.Prefix
	cfg.EventBytes = int(s.Processor.EventBytes)
	if cfg.Kafka, err = s.Kafka.Options(); err != nil {
		return err
	}

	cipher, release := e.Program.OpenCipherIfConfigured(s)
	defer release()
	cfg.Cipher = cipher
	if cfg.Log.Personal {
		fmt.Fprintln(e.Stderr, "The examples in this report omit the bodies of commands and events, "+
			"because they can contain personal data that has been erased.")
	}

	if c.Whole {
		undo := collectLessOften()
		defer undo()
	}

	bar := cmdline.NewDisplay(e.Stderr).Bar("replaying", 0)
	defer bar.Abandon()
	cfg.Progress = bar.Set
	report, err := replay.Run(e.Ctx, cfg)
	if errors.Is(err, event.ErrConfig) {
		return cmdline.UsageError{Err: err}
	}
	if err != nil {
		return cmdline.WithKafkaHint(err)
	}

	bar.Done()
	report.Judge(thresholds)
	if c.JSON {
		err = c.Print(e, report, nil)
	} else {
		err = report.Table(e.Stdout)
	}

	if c.HTML != "" { // afterwards, so that a path that is not writable does not lose the result
		err = errors.Join(err, writeAtomically(c.HTML, report.HTML))
	}
	if err != nil {
		return err
	}

	if report.Verdict != nil && !report.Verdict.Passed {
		return cmdline.Failed{}
	}

	return nil
}

// collectLessOften lets the heap grow further between garbage collections, because a replay of the whole application
// allocates much and keeps little. It returns a function that undoes that.
func collectLessOften() (undo func()) {
	const growthPercent, limitBytes = 800, 700 << 20
	limit := debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), limitBytes))
	percent := debug.SetGCPercent(growthPercent)
	return func() {
		debug.SetGCPercent(percent)
		debug.SetMemoryLimit(limit)
	}
}

// config returns the configuration from all flags except the settings.
func (c *compareCmd) config(e *cmdline.Env) (cfg replay.Config, thresholds replay.Thresholds, err error) {
	t, err := e.Aggregate(c.Aggregate)
	if err != nil {
		return cfg, thresholds, err
	}

	if c.Whole && (c.Streams != 0 || c.Diverge || len(c.Ignore) > 0 || c.MaxDiff+c.MaxSlowdown != "") {
		return cfg, thresholds, cmdline.UsageErrorf("--whole cannot be combined with --streams, --diverge, --ignore, " +
			"--max-diff or --max-slowdown, which concern single decisions")
	}

	cfg = replay.Config{
		App:           replay.Application{Config: e.Program.InMemory()},
		Whole:         c.Whole,
		Type:          t,
		Log:           aggregates.LogOf(e.Program.Logs, t.Name),
		Control:       c.Control,
		Candidate:     c.Candidate,
		Served:        c.Served,
		From:          c.From,
		To:            c.To,
		EffectiveFrom: c.EffectiveFrom,
		EffectiveTo:   c.EffectiveTo,
		Streams:       c.Streams,
		Diverge:       c.Diverge,
		Ignore:        c.Ignore,
		Budget:        c.Budget,
		Examples:      c.Examples,
	}
	for _, consumer := range e.Program.Effects() {
		cfg.App.Consumers = append(cfg.App.Consumers, consumer.Describe())
	}

	custom, err := c.metricsOf(e, t)
	if err != nil {
		return cfg, thresholds, err
	}

	if cfg.Metrics, err = selectMetrics(t, custom, c.Metric); err != nil {
		return cfg, thresholds, err
	}

	if thresholds.Diff, err = parseThreshold("--max-diff", c.MaxDiff, 0, 1, "a share such as 0.01 or 1%"); err != nil {
		return cfg, thresholds, err
	}

	thresholds.Slowdown, err = parseSlowdown(c.MaxSlowdown)
	return cfg, thresholds, err
}

// parseSlowdown parses --max-slowdown as a ratio, so that "10%" and "1.1" are equal. It returns nil if text is empty.
func parseSlowdown(text string) (*float64, error) {
	const (
		flag     = "--max-slowdown"
		want     = "a ratio such as 1.1, or 10%"
		maxRatio = 1e6
	)
	if !strings.HasSuffix(text, "%") {
		return parseThreshold(flag, text, 0, maxRatio, want)
	}

	increase, err := parseThreshold(flag, text, -1, maxRatio, want)
	if err != nil {
		return nil, err
	}

	ratio := 1 + *increase
	return &ratio, nil
}

// parseThreshold parses a number or a percentage. It returns nil if text is empty.
func parseThreshold(flag, text string, low, high float64, want string) (*float64, error) {
	if text == "" {
		return nil, nil
	}

	var v cmdline.Fraction
	if err := v.UnmarshalText([]byte(text)); err != nil || !(float64(v) >= low && float64(v) <= high) {
		return nil, cmdline.UsageErrorf("%s is %q; it must be %s", flag, text, want)
	}

	return (*float64)(&v), nil
}

// selectMetrics returns the metrics with these names, or all metrics if names is empty. custom contains the
// application's metrics.
func selectMetrics(t *aggregates.Type, custom []replay.Metric, names []string) ([]replay.Metric, error) {
	all := append(slices.Clone(custom), replay.RejectionRate)
	if len(names) == 0 {
		return all, nil
	}

	var known []string
	for _, m := range all {
		known = append(known, m.Name)
	}

	var out []replay.Metric
	for _, n := range names {
		i := slices.Index(known, n)
		if i < 0 {
			return nil, cmdline.UsageErrorf("this comparison of %s has no metric %q, but %s; the metrics of other "+
				"aggregates need --whole", t.Name, n, strings.Join(known, ", "))
		}

		out = append(out, all[i])
	}

	return out, nil
}

// writeAtomically writes a file atomically.
func writeAtomically(path string, write func(io.Writer) error) error {
	err := safefile.Replace(path, ".page-*.html", func(file *os.File) error {
		return errors.Join(write(file), file.Chmod(0o644))
	})
	if err != nil {
		return fmt.Errorf("cannot write the HTML report: %w", err)
	}

	return nil
}
