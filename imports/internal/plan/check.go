package plan

import (
	"bufio"
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"strings"

	"golang.org/x/text/unicode/norm"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports"
	"github.com/cqrsflow/cqrsflow/imports/internal/groups"
	"github.com/cqrsflow/cqrsflow/imports/internal/table"
	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Config contains the arguments of Plan.Add.
type Config struct {
	Source
	Spec imports.Spec
	// Types are the aggregate types that the commands may go to.
	Types []*aggregates.Type
	// EventBytes is the setting processor.event_bytes.
	EventBytes int
	// ColumnOf returns the column that has filled a field of the command, or "". Optional.
	ColumnOf func(fieldPath string) string
	// OnRows, if set, receives the number of rows that have newly been checked.
	OnRows func(n int)
}

// maxShownErrors limits the errors that a FileError lists.
const maxShownErrors = 20

// FileError lists the wrong rows of a file. It wraps event.ErrMalformed.
type FileError struct {
	Count int
	First []*table.Error
}

func (e *FileError) Error() string {
	if e.Count == 1 {
		return e.First[0].Error() + "; nothing was sent"
	}

	lines := []string{fmt.Sprintf("%d errors; nothing was sent", e.Count)}
	for _, rowErr := range e.First {
		lines = append(lines, rowErr.Error())
	}

	if hidden := e.Count - len(e.First); hidden > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", hidden))
	}

	return strings.Join(lines, "\n  ")
}

func (e *FileError) Unwrap() error { return event.ErrMalformed }

// Add converts and checks all rows of a file. If rows are wrong, the error is a *FileError.
func (p *Plan) Add(ctx context.Context, file *table.File, cfg Config) error {
	entries, err := spill.NewFile("cqrsflow-import-*")
	if err != nil {
		return err
	}

	added := &File{
		Source:       cfg.Source,
		Totals:       newTotals(),
		Name:         cfg.Spec.Name,
		IDs:          IDsOf(cfg.Spec.Name),
		Independent:  cfg.Spec.Independent,
		StreamDigits: map[string]*Digits{},
		entries:      entries,
	}
	c := &checker{Config: cfg, tenant: p.Tenant, file: added}
	if err := c.checkFile(ctx, file); err != nil {
		entries.Discard()
		return err
	}

	p.Files = append(p.Files, added)
	p.Rows += added.Rows
	p.Commands += added.Commands
	p.include(added.Earliest)
	p.include(added.Latest)
	maps.Copy(p.Targets, added.Targets)
	for commandType, count := range added.ByType {
		p.ByType[commandType] += count
	}

	return nil
}

// checker is the state of one call of Plan.Add.
type checker struct {
	Config
	tenant string
	file   *File
}

type group = groups.Group[[]imports.Command]

func (c *checker) checkFile(ctx context.Context, file *table.File) error {
	converter := groups.Converter[*imports.Row, []imports.Command]{
		Wrap:    func(row *table.Row) *imports.Row { return (*imports.Row)(row) },
		Key:     c.Spec.Key,
		Grouped: c.Spec.Grouped,
		Convert: c.Spec.Commands,
	}
	out := bufio.NewWriter(c.file.entries)
	encoder := gob.NewEncoder(out)

	var wrong FileError
	for group, err := range converter.Read(file) {
		if err == nil {
			err = c.add(encoder, group)
		}

		if rowErr, ok := errors.AsType[*table.Error](err); ok {
			wrong.add(rowErr)
			err = nil
		}
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if c.OnRows != nil {
			c.OnRows(len(group.Rows))
		}
	}

	switch {
	case wrong.Count > 0:
		return &wrong
	case c.file.Rows == 0:
		return fmt.Errorf("%w: it contains nothing to import", event.ErrMalformed)
	default:
		return out.Flush()
	}
}

func (e *FileError) add(rowErr *table.Error) {
	e.Count++
	if len(e.First) < maxShownErrors {
		e.First = append(e.First, rowErr)
	}
}

// add checks the commands of a group, and adds them to the plan.
func (c *checker) add(encoder *gob.Encoder, rows group) error {
	entry := Entry{ID: c.file.IDs.OfRow(rows.Key), Key: rows.Key}
	c.file.Digits.Add(rows.Key)
	for _, row := range rows.Rows {
		entry.Places = append(entry.Places, row.Place())
	}

	type sequence struct {
		commandType string
		stream      event.StreamID
	}
	earlier := map[sequence]int{}
	for _, source := range rows.Result {
		command, err := c.encode(source, entry.Line())
		if err != nil {
			return err
		}

		numbered := sequence{command.Type, command.Stream}
		command.ID = c.file.IDs.OfCommand(entry.ID, command.Type, earlier[numbered])
		earlier[numbered]++
		entry.Commands = append(entry.Commands, command)
		c.file.ByType[command.Type]++
		c.file.include(command.Time)
		c.noteStream(&command)
	}

	c.file.Rows += len(entry.Places)
	c.file.Commands += len(entry.Commands)
	return encoder.Encode(&entry)
}

func (c *checker) noteStream(command *Command) {
	if !IsNumber(string(command.Stream)) {
		return
	}

	aggregate := c.file.Targets[command.Type].Name
	if c.file.StreamDigits[aggregate] == nil {
		c.file.StreamDigits[aggregate] = &Digits{}
	}

	c.file.StreamDigits[aggregate].Add(string(command.Stream))
}

// encode makes the checks of the processor that need no state. The result has no ID.
func (c *checker) encode(source imports.Command, line int64) (Command, error) {
	if source.Body == nil || !source.Body.ProtoReflect().IsValid() {
		return Command{}, &table.Error{Line: line, Message: "the import has returned a command without a Body"}
	}

	command := Command{
		Type: codec.Name(source.Body), Stream: source.Stream, Time: source.Time.UTC(), Metadata: source.Metadata,
	}
	target, err := c.targetOf(command.Type)
	if err != nil {
		return command, err
	}

	command.Body, err = codec.MarshalKnown(source.Body)
	if limit := maxsize.Command(c.EventBytes); len(command.Body) > limit {
		err = fmt.Errorf("its command has %d bytes; at most %d are allowed (processor.event_bytes)",
			len(command.Body), limit)
	}
	if err := cmp.Or(err, checkStream(command.Stream), command.Metadata.Check()); err != nil {
		return command, &table.Error{Line: line, Message: err.Error()}
	}

	violations := violationsOf(target, source.Body, command.Body)
	if len(violations) == 0 {
		return command, nil
	}

	field := violations[0]
	rowErr := &table.Error{Line: line, Message: fmt.Sprintf("%s: %s %s", command.Type, field.Field, field.Message)}
	if c.ColumnOf != nil {
		rowErr.Column = c.ColumnOf(field.Field)
	}

	return command, rowErr
}

// checkStream also refuses an ID that looks like that of another stream, but encodes its accents differently.
func checkStream(id event.StreamID) error {
	if strings.Contains(string(id), "_x") && !norm.NFC.IsNormalString(id.Unescape()) {
		return fmt.Errorf("the stream %q is not in Unicode's normal form C; the import must read it with Row.ID", id)
	}

	return event.CheckStreamID(id)
}

func violationsOf(target *aggregates.Type, body proto.Message, encoded []byte) []event.FieldError {
	if found := codec.FindNUL(encoded, body); found != nil {
		return found
	}
	if command, _ := target.CommandOf(codec.Name(body)); command.Prepared != "" {
		return codec.ValidateUnprepared(body, codec.WordingFor(target.Personal))
	}

	return target.Violations(body, target.Personal)
}

// targetOf returns the aggregate type that handles a command. Its errors concern the whole import.
func (c *checker) targetOf(commandType string) (*aggregates.Type, error) {
	if known := c.file.Targets[commandType]; known != nil {
		return known, nil
	}

	var target *aggregates.Type
	for _, candidate := range c.Types {
		if command, isHandled := candidate.CommandOf(commandType); !isHandled || command.Step {
			continue
		}
		if target != nil {
			return nil, fmt.Errorf("%w: the import sends %s, which both %s and %s handle",
				event.ErrConfig, commandType, target.Name, candidate.Name)
		}

		target = candidate
	}

	switch {
	case target == nil:
		return nil, fmt.Errorf("%w: the import sends %s, which no aggregate of this program accepts as a command",
			event.ErrConfig, commandType)
	case target.Tenanted && c.tenant == "":
		return nil, fmt.Errorf("%w: %s belong to tenants; name one with --tenant", event.ErrInvalid, target.Plural)
	}

	c.file.Targets[commandType] = target
	return target, target.At(c.tenant, "any").Check()
}
