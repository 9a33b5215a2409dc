package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// maxProblems is the number of invalid lines that an error lists. Further lines are logged, so they need no memory.
const maxProblems = 1000

// sorter checks the events that are imported from another event store ("foreign" events). It sorts them by their sort
// keys (foreign_order.go).
type sorter struct {
	*layout
	logger *slog.Logger
	report *ImportReport
	// withoutTenants and withoutAggregates are the tenants and aggregate types that the restore leaves out.
	withoutTenants, withoutAggregates []string
	// streams contains the lastEvent of each stream.
	streams spill.Map[event.Address]
	// positioned is true if the input has source positions. The first event determines this. It is nil until that event
	// has been read.
	positioned *bool
	// highestKey is the highest sort key in the current file.
	highestKey int64

	// current collects the events of the command that is being read. currentBytes is their approximate size in memory.
	current      command
	currentBytes int
	sorted       externalSort

	// problems describes the first maxProblems invalid lines. problemCount counts all invalid lines.
	problems     []string
	problemCount int
}

// lastEvent describes the most recently read event of a stream.
type lastEvent struct {
	version event.Version
	sortKey int64
}

func (e lastEvent) value() spill.Value { return spill.Value{int64(e.version), e.sortKey} }

// sortForeign checks all lines of the files, and sets the runs and the report. An error names each invalid line.
func (r *Restorer) sortForeign(ctx context.Context, files []string) error {
	r.Import = &ImportReport{}
	eventSorter := &sorter{
		layout: &r.layout,
		logger: r.Logger,
		report: r.Import,
		sorted: externalSort{compare: bySortKey},

		withoutTenants:    r.WithoutTenants,
		withoutAggregates: r.WithoutAggregates,
	}
	defer eventSorter.streams.Close()
	defer func() { r.runs = eventSorter.sorted.runs }() // also after an error, because their files must be closed

	for i, path := range files {
		r.Progress("reading files", int64(i), int64(len(files)))
		if err := eventSorter.readFile(ctx, path); err != nil {
			return err
		}
	}

	r.Progress("reading files", int64(len(files)), int64(len(files)))

	if eventSorter.problemCount == 0 {
		return eventSorter.sorted.flush(ctx)
	}

	if more := eventSorter.problemCount - len(eventSorter.problems); more > 0 {
		eventSorter.problems = append(eventSorter.problems, fmt.Sprintf("and %d more, which were logged", more))
	}

	return fmt.Errorf("%w: nothing was imported; problems in the input: %d\n%s",
		event.ErrInvalid, eventSorter.problemCount, strings.Join(eventSorter.problems, "\n"))
}

// readFile adds the events of a file, and records its problems. It returns only errors that end the import immediately.
func (s *sorter) readFile(ctx context.Context, path string) error {
	file := ImportedFile{Path: path}
	s.highestKey = math.MinInt64

	var fatal error
	err := eachForeignLine(path, func(number int, text []byte) bool {
		file.Lines++
		problem := s.add(text)
		fatal = cmp.Or(ctx.Err(), s.streams.Err())
		if fatal != nil {
			return false
		}

		if problem != nil {
			s.addProblem(fmt.Sprintf("%s, line %d: %v", path, number, problem))
			s.current = command{}
		}

		fatal = s.sorted.flushIfFull(ctx)
		return fatal == nil
	})
	if fatal != nil {
		return fatal
	}

	if err != nil {
		s.addProblem(fmt.Sprintf("%s: %v", path, err))
	} else if len(s.current.events) > 0 {
		s.addProblem(path + `: the last line is "continued"`)
	}

	s.current = command{}
	s.report.Files = append(s.report.Files, file)
	return nil
}

func (s *sorter) addProblem(text string) {
	s.problemCount++
	if len(s.problems) < maxProblems {
		s.problems = append(s.problems, text)
		return
	}

	s.logger.Error("wrong input", "problem", text)
}

// add checks a line, and adds its event to the current command.
func (s *sorter) add(text []byte) error {
	var line foreignLine
	err := line.parse(text)
	if line.Type == record.OutcomeType { // a line from a backup's files that is not an event
		s.report.OutcomeLines++
		return err
	}

	// Even an invalid line advances its stream, so that the stream's later lines are not reported, too.
	previous := s.advance(new(line.envelope()))
	if err != nil {
		return err
	}

	envelope, err := s.eventOf(&line)
	if err != nil {
		return err
	}

	if envelope.Version != previous.version+1 {
		stream, _ := s.address(envelope.Address()) // Only a stream that is left out causes an error.
		return fmt.Errorf(`"streamversion" is %d, but the next version of %s is %d: `+
			`they begin at 1, and follow each other without gaps`, envelope.Version, stream, previous.version+1)
	}

	if len(s.current.events) > 0 {
		first := &s.current.events[0]
		if first.Target() != envelope.Target() || first.Transaction != envelope.Transaction {
			return errors.New(
				`the line before is "continued", so this one must have the same subject, or the same transaction`)
		}
	}

	if envelope.Offset, err = s.sortKey(&line, previous); err != nil {
		return err
	}

	s.truncateTimes(&envelope)
	s.current.events = append(s.current.events, envelope)
	s.currentBytes += len(text) + sortOverhead
	if envelope.LastOfCommand {
		s.endCommand()
	}

	return nil
}

// eventOf returns the event of a line, and checks that the application supports the event. An event that the restore
// leaves out is not checked.
func (s *sorter) eventOf(line *foreignLine) (event.Envelope, error) {
	envelope := line.envelope()
	if slices.Contains(s.withoutTenants, envelope.Tenant) || slices.Contains(s.withoutAggregates, envelope.Aggregate) {
		return envelope, nil
	}

	envelope, err := line.event(s.types)
	if err != nil {
		return envelope, err
	}

	checked := envelope
	if slices.Contains(s.withoutAggregates, envelope.Target().Aggregate) {
		// The transaction's target is left out. Restorer.plan assigns and checks a new subject later.
		checked.Transaction = event.Transaction{}
	}

	if _, err := s.place(checked); err != nil {
		return envelope, s.withExclusionHint(err, &checked)
	}

	return envelope, nil
}

// streamKey returns the key of an event's stream in s.streams.
func (s *sorter) streamKey(e *event.Envelope) event.Address {
	a, _ := s.address(e.Address()) // layout.place reports the error
	return a
}

// advance records the version of an event, and returns the previous event of its stream.
func (s *sorter) advance(e *event.Envelope) lastEvent {
	key := s.streamKey(e)
	value, known := s.streams.Get(key)
	previous := lastEvent{version: event.Version(value[0]), sortKey: value[1]}
	if !known {
		previous.sortKey = math.MinInt64
	}

	version := e.Version
	if version == 0 { // The line has no readable version.
		version = previous.version + 1
	}

	s.streams.Set(key, lastEvent{version: version, sortKey: previous.sortKey}.value())
	return previous
}

// sortKey returns the source position of a line, or else its recorded time. Keys never decrease within a stream.
func (s *sorter) sortKey(line *foreignLine, previous lastEvent) (int64, error) {
	positioned := line.SourcePosition != nil
	if s.positioned == nil {
		s.positioned = &positioned
	}

	switch {
	case positioned != *s.positioned:
		return 0, errors.New(`either all lines must have a "sourceposition", or none`)
	case !positioned:
		// Unlike UnixNano, Sub does not overflow for a time before 1678 or after 2262.
		sinceEpoch := cmp.Or(line.RecordedTime, line.Time).Sub(time.Unix(0, 0))
		return max(sinceEpoch.Nanoseconds(), previous.sortKey), nil
	case *line.SourcePosition < previous.sortKey:
		return 0, fmt.Errorf(`"sourceposition" is %d, but the previous version of its stream has %d`,
			*line.SourcePosition, previous.sortKey)
	}

	return *line.SourcePosition, nil
}

// truncateTimes reduces the times of an event to the precision of the log.
func (s *sorter) truncateTimes(e *event.Envelope) {
	const nanosPerMicro = 1000
	if e.Time.Nanosecond()%nanosPerMicro != 0 || e.RecordedTime.Nanosecond()%nanosPerMicro != 0 {
		s.report.TruncatedTimes++
	}

	e.Time = e.Time.Truncate(time.Microsecond)
	e.RecordedTime = e.RecordedTime.Truncate(time.Microsecond)
}

// endCommand gives all events of the current command the highest of their sort keys, so that sorting keeps the events
// together. While events are sorted, their Offset field contains the sort key.
func (s *sorter) endCommand() {
	events := s.current.events
	key := slices.MaxFunc(events, func(a, b event.Envelope) int { return cmp.Compare(a.Offset, b.Offset) }).Offset
	for i := range events {
		events[i].Offset = key
		s.streams.Set(s.streamKey(&events[i]), lastEvent{version: events[i].Version, sortKey: key}.value())
	}

	if key < s.highestKey && !*s.positioned {
		s.report.Reordered += int64(len(events))
	}

	s.highestKey = max(s.highestKey, key)

	if s.problemCount == 0 { // Otherwise nothing will be imported.
		s.sorted.add(&command{events: events}, s.currentBytes)
	}

	s.currentBytes = 0
	s.current = command{}
}
