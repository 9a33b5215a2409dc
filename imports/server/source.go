// Package server contains the subcommand `import`, and runs the import of `dev --import`. Applications must not import
// it.
package server

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for --time-zone; the container image has no zone files

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Source says which file is imported, and how it is read.
type Source struct {
	Name string `arg:"" help:"One of the program's imports, or a command as AGGREGATE/COMMAND, such as product/register. The columns then become the command's fields."`
	File string `arg:"" help:"CSV or JSON Lines file, which may be gzipped, or - for standard input." type:"path"`

	Tenant      string `help:"Tenant of all rows, if the aggregate types have tenants."`
	Independent bool   `help:"Do not wait for reactors between rows. The commands of one stream keep their order."`

	Stream string            `placeholder:"COLUMN" help:"For AGGREGATE/COMMAND: the column with the key of the stream."`
	Key    []string          `placeholder:"COLUMN" help:"Columns that identify a row, also in later files. Required with --stream."`
	Time   string            `placeholder:"COLUMN|TIME" help:"Column with the effective time, or one time or date for all rows. The default is the time of the import."`
	Column map[string]string `placeholder:"COLUMN=FIELD" mapsep:"none" help:"Fill a field from a column with another name. Can be repeated."`
	Ignore []string          `placeholder:"COLUMN" help:"Columns that fill no field."`
	Only   []string          `placeholder:"COLUMN" help:"Fill fields only from these columns, and from those that other flags name."`
	IDs    string            `name:"ids" placeholder:"text|numbers" enum:"text,numbers," default:"" help:"Whether 10.248 or 10248.0 in a column of --stream or --key is the ID 10248, or stays as it is."`

	Skip   int               `placeholder:"LINES" help:"Number of lines before the table."`
	Header []string          `placeholder:"NAME" help:"Names for the columns of a file without a header. With --skip, they replace its header."`
	Set    map[string]string `placeholder:"COLUMN=VALUE" mapsep:"none" help:"Add a column that has the same value in all rows, for a field or for --stream. Can be repeated."`

	Encoding   string   `placeholder:"NAME" help:"Encoding of a file without a byte order mark, such as windows-1252. The default is UTF-8."`
	Decimal    string   `placeholder:"point|comma" enum:"point,comma," default:"" help:"Decimal separator, if the file does not show it."`
	DateOrder  string   `placeholder:"dmy|mdy|ymd" enum:"dmy,mdy,ymd," default:"" help:"Order of day, month and year, if the file does not show it."`
	DateLayout string   `placeholder:"LAYOUT" help:"Spelling of dates, such as YYMMDD or D/M/YYYY. A time of day may follow the date."`
	TimeZone   string   `placeholder:"ZONE" help:"Time zone of dates and of times without an offset, such as Europe/Berlin. The default is UTC."`
	Null       []string `placeholder:"TEXT" help:"Cells of a CSV file that count as empty, such as NULL or NA."`
	AsIs       bool     `name:"as-is" help:"Accept rows that look like totals, and values that look like errors, placeholders or rounded numbers."`
}

// Checked is a file without errors. It must be closed.
type Checked struct {
	name  string
	file  *table.File
	plan  *plan.Plan
	reach plan.Reach
}

// Close frees the temporary files.
func (c *Checked) Close() {
	c.plan.Close()
	_ = c.file.Close() // nothing in it is needed
}

// CheckWithFirstImport is Source.Check for the program's first import, without flags.
func CheckWithFirstImport(
	env *cmdline.Env, path string, settings *config.Settings, display *cmdline.Display,
) (*Checked, error) {
	if len(env.Program.Imports) == 0 {
		return nil, cmdline.UsageErrorf("this program has no imports.Part; start dev without --import, " +
			"and then run `cqrsflow import AGGREGATE/COMMAND FILE`")
	}

	source := Source{Name: env.Program.Imports[0].Name, File: path}
	return source.Check(env, settings, display)
}

// Check reads the whole file, and checks its commands. It needs no server.
func (s *Source) Check(env *cmdline.Env, settings *config.Settings, display *cmdline.Display) (*Checked, error) {
	cfg := plan.Config{Tenant: s.Tenant, EventBytes: int(settings.Processor.EventBytes)}
	options, err := s.options()
	if err != nil {
		return nil, err
	}

	columns, err := s.choose(env, &cfg, options.Zone)
	if err != nil {
		return nil, err
	}

	cfg.Spec.Independent = cfg.Spec.Independent || s.Independent
	options.Columns = cfg.Spec.Columns
	input := env.Stdin
	if s.File != "-" {
		opened, err := os.Open(s.File)
		if err != nil {
			return nil, err
		}
		defer opened.Close()
		input = opened
	}

	file, err := table.Open(input, options)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.File, err)
	}

	bar := display.Bar("check", 0)
	defer bar.Abandon()
	cfg.OnRows = bar.Add

	var planned *plan.Plan
	if columns != nil {
		err = columns.Configure(&cfg, file.Columns())
	}
	if err == nil {
		planned, err = plan.New(env.Ctx, file, cfg)
	}
	if err != nil {
		_ = file.Close() // nothing in it is needed
		return nil, fmt.Errorf("%s: %w", s.File, err)
	}

	bar.Done()
	reach := planned.Reach(env.Program.ByName(), env.Program.Effects())
	return &Checked{name: cfg.Spec.Name, file: file, plan: planned, reach: reach}, nil
}

// choose sets the Spec and the Types. For an import without code, it returns the columns that complete the Spec.
func (s *Source) choose(env *cmdline.Env, cfg *plan.Config, zone *time.Location) (*plan.Columns, error) {
	if s.Tenant != "" && !env.Program.Tenants {
		return nil, cmdline.UsageErrorf("--tenant: this program has no tenants")
	}

	aggregateName, commandName, isCommand := strings.Cut(s.Name, "/")
	if !isCommand {
		cfg.Types = env.Program.Open()
		return nil, s.findSpec(env.Program.Imports, &cfg.Spec)
	}

	aggregate, err := env.Aggregate(aggregateName)
	if err != nil {
		return nil, err
	}

	command, err := cmdline.CommandType(aggregate, commandName)
	if err != nil {
		return nil, err
	}
	if s.Stream == "" {
		return nil, cmdline.UsageErrorf("name the column that identifies the %s with --stream", aggregate.Name)
	}
	if len(s.Key) == 0 {
		return nil, cmdline.UsageErrorf("name the columns that identify a row in all files with --key, such as the "+
			"number of a receipt; if each %s has only one such row ever, write --key %q", aggregate.Name, s.Stream)
	}

	columns := &plan.Columns{
		Command: aggregate.Messages[command.Type],
		Stream:  s.Stream, Key: s.Key, Time: s.Time, Ignored: s.Ignore, Renamed: s.Column,
		IDs: plan.IDFormat(s.IDs),
	}
	if len(s.Only) > 0 {
		columns.Only = slices.AppendSeq(slices.Clone(s.Only), maps.Keys(s.Set))
	}

	fixed, isFixed, err := table.FixedTime(s.Time, zone)
	if err != nil {
		return nil, cmdline.UsageErrorf("--time %w", err)
	}
	if isFixed {
		columns.Time, columns.FixedTime = "", fixed
	}

	cfg.Types = []*aggregates.Type{aggregate}
	cfg.Spec = imports.Spec{Name: aggregate.Name + "/" + command.Type, Columns: columns.Required()}
	return columns, nil
}

func (s *Source) findSpec(all []imports.Spec, found *imports.Spec) error {
	i := slices.IndexFunc(all, func(spec imports.Spec) bool { return spec.Name == s.Name })
	if i < 0 {
		choices := []string{"AGGREGATE/COMMAND, whose fields are the file's columns"}
		for _, spec := range all {
			choices = append(choices, spec.Name)
		}

		return cmdline.UsageErrorf("there is no import %q; write %s", s.Name, strings.Join(choices, ", or "))
	}

	if s.Stream+s.Time+s.IDs != "" || len(s.Key)+len(s.Column)+len(s.Only)+len(s.Ignore) > 0 {
		return cmdline.UsageErrorf("the import %s chooses its columns itself; --stream, --key, --time, --column, "+
			"--only, --ignore and --ids are for AGGREGATE/COMMAND", s.Name)
	}

	*found = all[i]
	return nil
}

func (s *Source) options() (options table.Options, err error) {
	options = table.Options{
		Skip:       s.Skip,
		Header:     s.Header,
		Fixed:      s.Set,
		Decimal:    map[string]rune{"point": '.', "comma": ','}[s.Decimal],
		DateOrder:  table.DateOrder(s.DateOrder),
		DateLayout: s.DateLayout,
		Null:       s.Null,
		AsIs:       s.AsIs,
	}
	if s.TimeZone != "" { // Without a zone, a file of refused rows keeps the one that it was read with.
		if options.Zone, err = time.LoadLocation(s.TimeZone); err != nil {
			return options, cmdline.UsageErrorf("--time-zone: %w; write a name such as Europe/Berlin", err)
		}
	}

	// The decoder of UTF-8 would replace invalid bytes, whereas the default refuses them.
	encoding, err := htmlindex.Get(cmp.Or(s.Encoding, "utf-8"))
	if err != nil {
		return options, cmdline.UsageErrorf("--encoding %q is unknown; write one such as windows-1252", s.Encoding)
	}
	if encoding != unicode.UTF8 {
		options.Encoding = encoding
	}

	return options, nil
}
