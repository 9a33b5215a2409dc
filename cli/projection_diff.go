package cli

import (
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// maxDiffExamples is the limit of the flag --examples.
const maxDiffExamples = 1000

// projectionDiffCmd compares the active version of a read model with the version that migrate has built.
type projectionDiffCmd struct {
	cmdline.OutputFlags
	Projection string           `arg:"" help:"Name of a list or a custom projection."`
	Ignore     []string         `placeholder:"COLUMN" help:"Columns whose differences do not count, such as updated_at or revenue.updated_at."`
	Examples   int              `default:"3" help:"Number of added, of removed and of changed rows to show for each table, at most 1000."`
	Reveal     bool             `help:"Show the values in the examples even if the projection reads personal data."`
	Settings   cmdline.Settings `embed:""`
}

func newProjectionDiffCmd(prog *program.Program) projectionDiffCmd {
	return projectionDiffCmd{Settings: cmdline.DecryptingSettings(prog, "General", "Kafka", "Postgres")}
}

func (c *projectionDiffCmd) Run(env *cmdline.Env) error {
	if c.Examples < 0 || c.Examples > maxDiffExamples {
		return cmdline.UsageErrorf("--examples is %d; it must be 0 to %d", c.Examples, maxDiffExamples)
	}

	projection, err := c.findProjection(env)
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "projection diff", "kafka.brokers", "postgres.url")
	if err != nil {
		return err
	}

	comparer := consumerserver.Verifier{Prefix: settings.General.Prefix, Logs: env.Program.Logs}
	if comparer.Kafka, err = settings.Kafka.Options(); err != nil {
		return err
	}

	cipher, release, err := env.Program.OpenCipher(settings)
	if err != nil {
		return cmdline.UsageError{Err: err}
	}
	defer release()

	comparer.Cipher = cipher
	if comparer.Store, err = consumerserver.OpenStore(env.Ctx, settings, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	defer comparer.Store.Close()

	bar := cmdline.NewDisplay(env.Stderr).Bar("catching up", 0)
	defer bar.Abandon()
	diff, err := comparer.Diff(env.Ctx, projection, consumerserver.DiffOptions{
		Ignore:              c.Ignore,
		Examples:            c.Examples,
		RevealsPersonalData: c.Reveal,
		Progress:            bar.Set,
	})
	if err != nil {
		return err
	}

	bar.Done()
	return c.PrintData(env, diff, func(w io.Writer) { printDiff(w, diff) })
}

func (c *projectionDiffCmd) findProjection(env *cmdline.Env) (readmodel.Projection, error) {
	settings, err := c.Settings.Load(env, standardDefaults)
	if err != nil {
		return readmodel.Projection{}, err
	}

	candidates := slices.DeleteFunc(env.Program.Verifiable(settings), func(p readmodel.Projection) bool {
		return slices.Contains(p.Sources, readmodel.Outcomes)
	})
	names := projectionNames(candidates)
	if i := slices.Index(names, c.Projection); i >= 0 {
		return candidates[i], nil
	}

	problem := fmt.Sprintf("unknown projection %q", c.Projection)
	if slices.Contains(env.Program.ConsumerNames(settings), c.Projection) {
		problem = c.Projection + " cannot be compared, because it has no SQL tables that follow only from the events"
	}

	return readmodel.Projection{}, cmdline.UsageErrorf("%s; you can compare %s", problem, strings.Join(names, ", "))
}

func printDiff(w io.Writer, diff *consumerserver.Diff) {
	fmt.Fprintf(w, "%s: version %d (active) and version %d (new), after the same events\n",
		diff.Projection, diff.Old.Version, diff.New.Version)
	if diff.Old.DeadLetters+diff.New.DeadLetters > 0 {
		fmt.Fprintf(w, "The effects of dead letters are missing: %d in the active version, and %d in the new one.\n",
			diff.Old.DeadLetters, diff.New.DeadLetters)
	}

	for _, table := range diff.Tables {
		printTableDiff(w, table)
	}

	hasExamples := func(table consumerserver.TableDiff) bool { return len(table.Examples) > 0 }
	if diff.HidesValues && slices.ContainsFunc(diff.Tables, hasExamples) {
		fmt.Fprintln(w, "\nThe examples omit their values, which can be personal data. --reveal shows them.")
	}
}

func printTableDiff(w io.Writer, table consumerserver.TableDiff) {
	name := oneLine(table.Table)
	if table.Change != "" {
		name += fmt.Sprintf(" (the table is %s)", table.Change)
	}

	fmt.Fprintf(w, "\n%s: %d of %s changed, %d removed, %d added\n",
		name, table.Changed, countOf(int(table.OldRows), "row"), table.Removed, table.Added)
	if len(table.Key) == 0 && table.Added > 0 && table.Removed > 0 {
		fmt.Fprintln(w, "The versions have no common primary key, so a row that differs counts as removed and added.")
	}

	header := "\nCOLUMN\tTYPE\tCHANGED ROWS\tOLD SUM\tNEW SUM\tDIFFERENCE\n"
	for _, column := range table.Columns {
		if column.Change == "" && column.Changed == 0 && column.NewSum == "" {
			continue
		}

		sqlType := column.NewType
		switch {
		case column.OldType == "" || column.NewType == "":
			sqlType = fmt.Sprintf("%s%s (%s)", column.OldType, column.NewType, column.Change)
		case column.OldType != column.NewType:
			sqlType = column.OldType + " → " + column.NewType
		}

		fmt.Fprint(w, header)
		header = ""
		printRow(w, column.Column, sqlType, column.Changed, column.OldSum, column.NewSum, column.Difference)
	}

	if len(table.Examples) > 0 {
		fmt.Fprintln(w, "\nFor example:")
	}

	for _, example := range table.Examples {
		fmt.Fprintln(w, "  "+example.String())
	}
}
