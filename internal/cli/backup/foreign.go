package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// runBytes is the approximate number of bytes of imported events that are sorted in memory at a time.
var runBytes = 32 << 20

// sortOverhead is the approximate memory, in bytes, that an event needs in the sorter besides its line.
const sortOverhead = 400

// maxProblems is the number of invalid lines that an error lists. Further lines are logged, so they need no memory.
const maxProblems = 1000

// sorter checks another store's events, and sorts them into runs by sort key (foreign_order.go).
type sorter struct {
	*layout
	logger *slog.Logger
	report *ImportReport
	// withoutTenants and withoutAggregates are the tenants and aggregate types that the restore leaves out.
	withoutTenants, withoutAggregates []string
	// streams contains the last event of each stream. The keys are hashes, so that ten million streams fit into memory.
	// A collision is reported as a wrong version. It happens in about one of 400,000 imports of that size, and the next
	// attempt uses another seed.
	streams map[uint64]lastEvent
	seed    maphash.Seed
	// positioned is whether the first event has a source position; nil before that event.
	positioned *bool
	// highestKey is the highest sort key in the current file.
	highestKey int64

	current command
	sorted  []*command
	bytes   int
	runs    []*run

	problems     []string
	problemCount int
}

type lastEvent struct {
	version event.Version
	sortKey int64
}

// sortForeign checks all lines of the files, and sets the runs and the report. An error names each invalid line.
func (r *Restorer) sortForeign(ctx context.Context, files []string) error {
	r.Import = &ImportReport{}
	s := &sorter{
		layout:  &r.layout,
		logger:  r.Logger,
		report:  r.Import,
		streams: map[uint64]lastEvent{},
		seed:    maphash.MakeSeed(),

		withoutTenants:    r.WithoutTenants,
		withoutAggregates: r.WithoutAggregates,
	}
	defer func() { r.runs = s.runs }() // also after an error, because their files must be closed

	for i, path := range files {
		r.Progress("reading files", int64(i), int64(len(files)))
		if err := s.readFile(ctx, path); err != nil {
			return err
		}
	}

	r.Progress("reading files", int64(len(files)), int64(len(files)))

	if s.problemCount == 0 {
		return s.flush()
	}

	if more := s.problemCount - len(s.problems); more > 0 {
		s.problems = append(s.problems, fmt.Sprintf("and %d more, which were logged", more))
	}

	return fmt.Errorf("%w: nothing was imported; problems in the input: %d\n%s",
		event.ErrInvalid, s.problemCount, strings.Join(s.problems, "\n"))
}

// readFile adds the events of a file, and records its problems. It returns only errors that end the import immediately.
func (s *sorter) readFile(ctx context.Context, path string) error {
	file := ImportedFile{Path: path}
	s.highestKey = math.MinInt64

	var fatal error
	err := eachForeignLine(path, func(number int, text []byte) bool {
		file.Lines++
		if err := s.add(text); err != nil {
			s.addProblem(fmt.Sprintf("%s, line %d: %v", path, number, err))
			s.current = command{}
		}

		fatal = ctx.Err()
		if fatal != nil {
			return false
		}

		if s.bytes >= runBytes {
			fatal = s.flush()
		}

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

	e, err := s.eventOf(&line)
	if err != nil {
		return err
	}

	if e.Version != previous.version+1 {
		stream, _ := s.address(e.Address()) // it fails only for a stream that is left out
		return fmt.Errorf(`"streamversion" is %d, but the next version of %s is %d: `+
			`they begin at 1, and follow each other without gaps`, e.Version, stream, previous.version+1)
	}

	if len(s.current.events) > 0 {
		first := &s.current.events[0]
		if first.Subject() != e.Subject() || first.Transaction != e.Transaction {
			return errors.New(
				`the line before is "continued", so this one must have the same subject, or the same transaction`)
		}
	}

	if e.Offset, err = s.sortKey(&line, previous); err != nil {
		return err
	}

	s.truncateTimes(&e)
	s.current.events = append(s.current.events, e)
	s.bytes += len(text) + sortOverhead
	if e.LastOfCommand {
		s.endCommand()
	}

	return nil
}

// eventOf returns the event of a line, and checks that the application supports the event, unless the restore leaves it
// out.
func (s *sorter) eventOf(l *foreignLine) (event.Envelope, error) {
	e := l.envelope()
	if slices.Contains(s.withoutTenants, e.Tenant) || slices.Contains(s.withoutAggregates, e.Aggregate) {
		return e, nil
	}

	e, err := l.event(s.types)
	if err != nil {
		return e, err
	}

	checked := e
	if slices.Contains(s.withoutAggregates, e.Subject().Aggregate) {
		checked.Transaction = event.Transaction{} // it will get another subject, which the plan checks
	}

	if _, err := s.place(checked); err != nil {
		return e, s.withExclusionHint(err, &checked)
	}

	return e, nil
}

// streamKey returns the key of an event's stream in s.streams.
func (s *sorter) streamKey(e *event.Envelope) uint64 {
	a, _ := s.address(e.Address()) // layout.place reports the error
	return maphash.Comparable(s.seed, a)
}

// advance records the version of an event, and returns the previous event of its stream.
func (s *sorter) advance(e *event.Envelope) lastEvent {
	key := s.streamKey(e)
	previous, known := s.streams[key]
	if !known {
		previous.sortKey = math.MinInt64
	}

	version := e.Version
	if version == 0 { // it could not be read
		version = previous.version + 1
	}

	s.streams[key] = lastEvent{version: version, sortKey: previous.sortKey}
	return previous
}

// sortKey returns the source position of a line, or else its recorded time. Keys never decrease within a stream.
func (s *sorter) sortKey(l *foreignLine, previous lastEvent) (int64, error) {
	positioned := l.SourcePosition != nil
	if s.positioned == nil {
		s.positioned = &positioned
	}

	switch {
	case positioned != *s.positioned:
		return 0, errors.New(`either all lines must have a "sourceposition", or none`)
	case !positioned:
		return max(cmp.Or(l.RecordedTime, l.Time).UnixNano(), previous.sortKey), nil
	case *l.SourcePosition < previous.sortKey:
		return 0, fmt.Errorf(`"sourceposition" is %d, but the previous version of its stream has %d`,
			*l.SourcePosition, previous.sortKey)
	}

	return *l.SourcePosition, nil
}

// truncateTimes reduces the times of an event to the precision of the log.
func (s *sorter) truncateTimes(e *event.Envelope) {
	if e.Time.Nanosecond()%1000 != 0 || e.RecordedTime.Nanosecond()%1000 != 0 {
		s.report.TruncatedTimes++
	}

	e.Time = e.Time.Truncate(time.Microsecond)
	e.RecordedTime = e.RecordedTime.Truncate(time.Microsecond)
}

// endCommand gives all events of the current command the highest of their sort keys, because they stay together.
func (s *sorter) endCommand() {
	events := s.current.events
	key := slices.MaxFunc(events, func(a, b event.Envelope) int { return cmp.Compare(a.Offset, b.Offset) }).Offset
	for i := range events {
		events[i].Offset = key
		s.streams[s.streamKey(&events[i])] = lastEvent{version: events[i].Version, sortKey: key}
	}

	if key < s.highestKey && !*s.positioned {
		s.report.Reordered += int64(len(events))
	}

	s.highestKey = max(s.highestKey, key)

	s.sorted = append(s.sorted, &command{events: events})
	s.current = command{}
}

// flush writes the complete commands as a run. After a problem, it only drops them.
func (s *sorter) flush() error {
	commands := s.sorted
	s.sorted = nil
	s.bytes = 0
	if s.problemCount > 0 {
		return nil
	}

	slices.SortStableFunc(commands, bySortKey)
	out, err := os.CreateTemp("", "cqrsflow-restore-*.jsonl.zst")
	if err != nil {
		return err
	}

	s.runs = append(s.runs, &run{sorted: out})
	_ = os.Remove(out.Name()) // on systems that cannot remove an open file, Restorer.Close removes it

	w := newFileWriter(out, "")
	for _, c := range commands {
		if err := w.write(c); err != nil {
			return err
		}
	}

	return w.zip.Close()
}
