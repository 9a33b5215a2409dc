// Package server contains the subcommand `import`, and runs the import of `dev --import`. Applications must not import
// it.
package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/imports/internal/load"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Common contains the flags that apply to all files of an import.
type Common struct {
	Tenant   string `help:"Tenant of all rows, if the aggregate types have tenants."`
	TimeZone string `placeholder:"ZONE" help:"Time zone of dates and of times without an offset, such as Europe/Berlin. The default is UTC."`

	Independent         bool `help:"Do not wait for reactors between rows. The commands of one stream keep their order."`
	SameTimeIndependent bool `help:"Do not wait between rows of a file, or between deadlines, that have the same time."`

	Deadlines string   `placeholder:"fire|hold" enum:"fire,hold," default:"" help:"Pause the deadlines that the rows can set, for all streams. Fire them between the rows, or hold them until the end."`
	Overdue   string   `placeholder:"fire|keep" enum:"fire,keep," default:"" help:"Fire what is overdue after the last row, or keep it paused for further files."`
	Notify    []string `placeholder:"NAME" help:"Subscribers and outbound topics that may act on the imported events."`

	NewFlags    bool `help:"Accept other flags than in the last run. Its rows can then take effect again."`
	ZerosDiffer bool `help:"Accept keys and streams that differ only in leading zeros, such as 8 and 008."`
}

// The values of Common.Deadlines.
const (
	fireDeadlines = "fire"
	holdDeadlines = "hold"
)

// Checked contains files without errors. It must be closed.
type Checked struct {
	common Common
	// sources, tables and the plan have an element for each file.
	sources []Source
	tables  []*table.File
	plan    *plan.Plan

	reach plan.Reach
	// deadlines are those that the commands can set.
	deadlines []load.Deadline
}

// Close frees the temporary files.
func (c *Checked) Close() {
	c.plan.Close()
	for _, file := range c.tables {
		_ = file.Close() // nothing in it is needed
	}
}

// CheckWithFirstImport checks a file for the program's first import, without flags.
func CheckWithFirstImport(
	env *cmdline.Env, path string, settings *config.Settings, display *cmdline.Display,
) (*Checked, error) {
	if len(env.Program.Imports) == 0 {
		return nil, cmdline.UsageErrorf("this program has no imports.Part; start dev without --import, " +
			"and then run `cqrsflow import AGGREGATE/COMMAND FILE`")
	}

	source := Source{Name: env.Program.Imports[0].Name, File: path}
	checked, err := Common{}.check(env, []Source{source}, settings, display)
	if err != nil {
		return nil, err
	}

	if questions := checked.questions(); len(questions) > 0 {
		checked.Close()
		return nil, cmdline.UsageErrorf("this import needs flags; start dev without --import, and then run `cqrsflow "+
			"import %s %s`.\n\n%s", source.Name, path, strings.Join(questions, "\n\n"))
	}

	return checked, nil
}

// check reads all files, and checks their commands. It needs no server.
func (f Common) check(
	env *cmdline.Env, sources []Source, settings *config.Settings, display *cmdline.Display,
) (_ *Checked, err error) {
	if f.Tenant != "" && !env.Program.Tenants {
		return nil, cmdline.UsageErrorf("--tenant: this program has no tenants")
	}

	c := &Checked{common: f, sources: sources, plan: plan.New(f.Tenant)}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()

	bar := display.Bar("check", 0)
	defer bar.Abandon()
	for _, source := range sources {
		cfg := plan.Config{EventBytes: int(settings.Processor.EventBytes), OnRows: bar.Add}
		file, err := source.addTo(c.plan, env, f, cfg)
		if err != nil {
			return nil, err
		}

		c.tables = append(c.tables, file)
	}

	bar.Done()
	c.reach = c.plan.Reach(env.Program.ByName(), env.Program.Effects())
	for _, deadline := range env.Program.Deadlines {
		if slices.Contains(c.reach.Logs, deadline.Type.Log()) {
			c.deadlines = append(c.deadlines, load.Deadline(deadline))
		}
	}

	return c, c.checkOrder()
}

func (c *Checked) checkOrder() error {
	switch {
	case len(c.sources) > 1:
		return cmp.Or(c.plan.CheckKeys(), c.plan.CheckTimes("to merge several files"))
	case c.common.Deadlines == fireDeadlines && len(c.deadlines) > 0:
		return c.plan.CheckTimes("for --deadlines fire")
	default:
		return nil
	}
}

// questions describes the effects to which the flags do not consent. An import cannot know whether its rows are recent
// enough for them, so it always asks.
func (c *Checked) questions() (questions []string) {
	if len(c.deadlines) > 0 && c.common.Deadlines == "" {
		questions = append(questions, fmt.Sprintf("The rows can set deadlines, which would fire before the later rows "+
			"have arrived: %s. The import must pause them, for all streams and tenants. To agree, add one of:\n"+
			"  --deadlines %s  fires them between the rows, at their due times; name all files that matter for them\n"+
			"  --deadlines %s  fires none before the last row, so those that later rows cancel never fire",
			strings.Join(c.deadlineNames(), ", "), fireDeadlines, holdDeadlines))
	}

	isUnnamed := func(d consumerinfo.Description) bool { return !slices.Contains(c.common.Notify, d.Name) }
	if slices.ContainsFunc(c.reach.Outward, isUnnamed) {
		var names []string
		for _, consumer := range c.reach.Outward {
			names = append(names, consumer.Name)
		}

		questions = append(questions, fmt.Sprintf("These consumers treat imported events like new ones, so they might "+
			"send a mail for each old row: %s. If that is right, or if their code skips events whose Time is "+
			"old, add:\n  --notify %s", strings.Join(c.outward(), ", "), strings.Join(names, ",")))
	}

	return questions
}

func (c *Checked) deadlineNames() []string {
	names := []string{}
	for _, deadline := range c.deadlines {
		names = append(names, deadline.Name())
	}

	return names
}

// outward returns the kinds and the names of the consumers that may pass the events to other systems.
func (c *Checked) outward() []string {
	titles := []string{}
	for _, consumer := range c.reach.Outward {
		titles = append(titles, consumer.String())
	}

	return titles
}

func (f Common) loadOptions() load.Options {
	return load.Options{
		FireDeadlines:       f.Deadlines == fireDeadlines,
		Overdue:             load.OverdueChoice(f.Overdue),
		SameTimeIndependent: f.SameTimeIndependent,
		NewFlags:            f.NewFlags,
		ZerosDiffer:         f.ZerosDiffer,
	}
}
