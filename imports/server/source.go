package server

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for --time-zone; the container image has no zone files

	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// Source says which file is imported, and how it is read.
type Source struct {
	Name string `arg:"" help:"One of the program's imports, or a command as AGGREGATE/COMMAND, such as product/register. The columns then become the command's fields."`
	File string `arg:"" help:"CSV or JSON Lines file, which may be gzipped, an .xlsx file, or - for standard input." type:"path"`

	Stream string            `placeholder:"COLUMN" help:"For AGGREGATE/COMMAND: the column with the key of the stream."`
	Key    []string          `placeholder:"COLUMN" help:"Columns that identify a row, also in later files. Required with --stream."`
	Time   string            `placeholder:"COLUMN|TIME" help:"Column with the effective time, or one time or date for all rows. The default is the time of the import."`
	Column map[string]string `placeholder:"COLUMN=FIELD" mapsep:"none" help:"Fill a field from a column with another name. Can be repeated."`
	Ignore []string          `placeholder:"COLUMN" help:"Columns that fill no field."`
	Only   []string          `placeholder:"COLUMN" help:"Fill fields only from these columns, and from those that other flags name."`
	IDs    string            `name:"ids" placeholder:"text|numbers" enum:"text,numbers," default:"" help:"Whether 10.248 or 10248.0 in a column of --stream or --key is the ID 10248, or stays as it is."`

	RenamedFrom string `placeholder:"TYPE" help:"For AGGREGATE/COMMAND: the [AGGREGATE/]TYPE as which its rows were first imported."`

	Sheet  string            `placeholder:"NAME" help:"Sheet of a workbook that has several."`
	Skip   int               `placeholder:"LINES" help:"Number of lines before the table."`
	Header []string          `placeholder:"NAME" help:"Names for the columns of a file without a header. With --skip, they replace its header."`
	Set    map[string]string `placeholder:"COLUMN=VALUE" mapsep:"none" help:"Add a column that has the same value in all rows, for a field or for --stream. Can be repeated."`

	Encoding   string   `placeholder:"NAME" help:"Encoding of a file without a byte order mark, such as windows-1252. The default is UTF-8."`
	Decimal    string   `placeholder:"point|comma" enum:"point,comma," default:"" help:"Decimal separator, if the file does not show it."`
	DateOrder  string   `placeholder:"dmy|mdy|ymd" enum:"dmy,mdy,ymd," default:"" help:"Order of day, month and year, if the file does not show it."`
	DateLayout string   `placeholder:"LAYOUT" help:"Spelling of dates, such as YYMMDD or D/M/YYYY. A time of day may follow the date."`
	Null       []string `placeholder:"TEXT" help:"Cells of a CSV file that count as empty, such as NULL or NA."`
	AsIs       bool     `name:"as-is" help:"Accept rows that look like totals, and values that look like errors, placeholders or rounded numbers."`

	Refused string `type:"path" placeholder:"FILE" help:"Write the rows that were not applied to a file, with the reasons. It can be corrected and imported."`
}

// addTo checks the file, and adds its commands to a plan. It returns the file's content, which must be closed.
func (s *Source) addTo(p *plan.Plan, env *cmdline.Env, common Common, cfg plan.Config) (*table.File, error) {
	options, err := s.options(common.TimeZone)
	if err != nil {
		return nil, err
	}

	columns, err := s.choose(env, &cfg, options.Zone)
	if err != nil {
		return nil, err
	}

	cfg.Path = s.File
	cfg.Flags = s.identifyingFlags(columns, options.Zone)
	cfg.Spec.Independent = cfg.Spec.Independent || common.Independent
	options.Columns = cfg.Spec.Columns
	file, err := s.open(env, options)
	if err != nil {
		return nil, err
	}

	if columns != nil {
		err = columns.Configure(&cfg, file.Columns())
	}
	if err == nil {
		err = p.Add(env.Ctx, file, cfg)
	}
	if err != nil {
		_ = file.Close() // nothing in it is needed
		return nil, fmt.Errorf("%s: %w", s.File, err)
	}

	return file, nil
}

func (s *Source) open(env *cmdline.Env, options table.Options) (file *table.File, err error) {
	workbooks := program.Items[table.SheetWriter](env.Program)
	switch isWorkbook := strings.EqualFold(filepath.Ext(s.File), ".xlsx"); {
	case isWorkbook && len(workbooks) == 0:
		return nil, cmdline.UsageErrorf("%s: save the sheet as CSV, or add xlsx.Part() of the package imports/xlsx to "+
			"the program", s.File)
	case isWorkbook:
		file, err = table.OpenSheet(workbooks[0], s.File, s.Sheet, options)
	case s.Sheet != "":
		return nil, cmdline.UsageErrorf("--sheet is for .xlsx files, and %s is none", s.File)
	case s.File == "-":
		file, err = table.Open(env.Stdin, options)
	default:
		input, openErr := os.Open(s.File)
		if openErr != nil {
			return nil, openErr
		}
		defer input.Close()
		file, err = table.Open(input, options)
	}

	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.File, err)
	}

	return file, nil
}

// choose sets the Spec and the Types. For an import without code, it returns the columns that complete the Spec.
func (s *Source) choose(env *cmdline.Env, cfg *plan.Config, zone *time.Location) (*plan.Columns, error) {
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
	cfg.Command = command.Type
	cfg.IsRenamed = s.RenamedFrom != ""
	name := cmp.Or(s.RenamedFrom, command.Type)
	if !strings.Contains(name, "/") {
		name = aggregate.Name + "/" + name
	}

	cfg.Spec = imports.Spec{Name: name, Columns: columns.Required()}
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

	if s.Stream+s.Time+s.IDs+s.RenamedFrom != "" || len(s.Key)+len(s.Column)+len(s.Only)+len(s.Ignore) > 0 {
		return cmdline.UsageErrorf("the import %s chooses its columns itself; --stream, --key, --time, --column, "+
			"--only, --ignore, --ids and --renamed-from are for AGGREGATE/COMMAND", s.Name)
	}

	*found = all[i]
	return nil
}

func (s *Source) options(zone string) (options table.Options, err error) {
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
	if zone != "" { // Without a zone, a file of refused rows keeps the one that it was read with.
		if options.Zone, err = time.LoadLocation(zone); err != nil {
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
