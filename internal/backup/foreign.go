package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/record"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// runBytes is how much of another store's events is sorted in memory at a time.
var runBytes = 32 << 20

// foreignFiles returns the files of another store's events at a path: the file itself, or those in a folder, by name.
func foreignFiles(path string) (files []string, err error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, err
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if strings.HasSuffix(strings.TrimSuffix(e.Name(), ".zst"), ".jsonl") {
			files = append(files, filepath.Join(path, e.Name()))
		}
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() == manifestFile || e.Name() == progressFile }) {
		return nil, fmt.Errorf("%w: %s is only one increment; name the folder above it", event.ErrInvalid, path)
	}
	return files, err
}

// sorter checks another store's events, and sorts them into runs by recorded time.
type sorter struct {
	*layout
	// streams has the last event of each. They are known by a hash, so that ten million fit into memory. A collision would
	// be reported as a wrong version; there is about one in 400,000 imports of that size, and none the next time.
	streams map[uint64]lastEvent
	seed    maphash.Seed
	current command
	sorted  []*command
	bytes   int
	runs    []*run
}

type lastEvent struct {
	version  event.Version
	recorded int64 // µs
}

// sortForeign returns the runs, also with an error, because their files must be closed. An error names the file and the line.
func sortForeign(ctx context.Context, l *layout, files []string, progress Progress) ([]*run, error) {
	s := &sorter{layout: l, streams: map[uint64]lastEvent{}, seed: maphash.MakeSeed()}
	for i, path := range files {
		progress("reading files", int64(i), int64(len(files)))
		if err := eachLine(path, func(text []byte) error { return cmp.Or(ctx.Err(), s.add(text)) }); err != nil {
			return s.runs, err
		}
		if len(s.current.events) > 0 {
			return s.runs, fmt.Errorf(`%w: %s: the last line is "continued"`, event.ErrInvalid, path)
		}
	}
	progress("reading files", int64(len(files)), int64(len(files)))
	err := s.flush()
	return s.runs, err
}

func (s *sorter) add(text []byte) error {
	if len(bytes.TrimSpace(text)) == 0 {
		return nil
	}
	e, err := s.parse(text)
	if err != nil || e.Type == record.OutcomeType { // from a backup's files; it is no event
		return err
	}
	placed, err := s.place(e)
	if err != nil {
		return err
	}
	if len(s.current.events) > 0 {
		if first := &s.current.events[0]; first.Subject() != e.Subject() || first.Transaction != e.Transaction {
			return fmt.Errorf(`%w: the line before is "continued", so this one must have the same subject, or the same transaction`, event.ErrInvalid)
		}
	}
	key := maphash.Comparable(s.seed, placed.Address())
	last := s.streams[key]
	if e.Version != last.version+1 {
		return fmt.Errorf(`%w: "streamversion" is %d, but the next version of %s is %d: they begin at 1, and follow each other without gaps`, event.ErrInvalid, e.Version, placed.Address(), last.version+1)
	}
	if last.version > 0 && e.RecordedTime.UnixMicro() < last.recorded {
		e.RecordedTime = time.UnixMicro(last.recorded).UTC()
	}
	s.streams[key] = lastEvent{version: e.Version}
	if s.current.events, s.bytes = append(s.current.events, e), s.bytes+len(text)+400; !e.LastOfCommand {
		return nil
	}
	at := slices.MaxFunc(s.current.events, func(a, b event.Envelope) int { return a.RecordedTime.Compare(b.RecordedTime) }).RecordedTime
	for i := range s.current.events { // a command has one recorded time
		e := &s.current.events[i]
		a, _ := s.address(e.Address()) // place has checked it
		e.RecordedTime, s.streams[maphash.Comparable(s.seed, a)] = at, lastEvent{e.Version, at.UnixMicro()}
	}
	if s.sorted, s.current = append(s.sorted, new(s.current)), (command{}); s.bytes < runBytes {
		return nil
	}
	return s.flush()
}

var (
	principalText = regexp.MustCompile(`^((user|service):[A-Za-z0-9._:/-]{1,193})?$`)
	headerText    = regexp.MustCompile(`^[ -~]{0,320}$`)
)

// parse returns the event of a line. A body in JSON becomes protobuf, which outlives the renaming of fields.
func (s *sorter) parse(text []byte) (event.Envelope, error) {
	var l line
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(&l)
	e := l.envelope()
	e.Time, e.RecordedTime = e.Time.UTC().Truncate(time.Microsecond), e.RecordedTime.UTC().Truncate(time.Microsecond)
	badTime, _ := errors.AsType[*time.ParseError](err)
	badType, _ := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case badTime != nil:
		err = fmt.Errorf("%.100q is not a time with a zone, such as 2020-01-31T12:00:00Z or …+01:00", badTime.Value)
	case badType != nil && badType.Field != "":
		err = fmt.Errorf("%q cannot be a JSON %s; see docs/format/backup.md", badType.Field, badType.Value)
	case err != nil:
	case d.More():
		err = errors.New("it has more than one JSON object")
	case !strings.Contains(l.Subject, "/"):
		err = fmt.Errorf(`"subject" is %.200q; it must be AGGREGATE/ID, such as order/o-1`, l.Subject)
	case e.RecordedTime.IsZero():
		err = errors.New(`"time" is missing`)
	case e.RecordedTime.Year() < 1678 || e.Time.Year() < 1678 || e.Time.Year() > 2261 || time.Until(e.RecordedTime) > event.MaxClockSkew:
		err = fmt.Errorf("its times, %s and %s, must be after 1677, and the recorded one not in the future", e.Time.Format(time.RFC3339), e.RecordedTime.Format(time.RFC3339))
	case !principalText.MatchString(l.Principal):
		err = fmt.Errorf(`"principal" is %.200q; it must be user:ID or service:ID`, l.Principal)
	case slices.ContainsFunc([]string{l.CausationID, l.CorrelationID, l.TraceParent, l.Variant, l.Origin, l.Transaction}, func(s string) bool { return !headerText.MatchString(s) }) || l.Reactions < 0:
		err = errors.New("its IDs must have at most 320 printable ASCII characters")
	case l.Type == record.OutcomeType:
	case (l.Data == nil || string(l.Data) == "null") && l.Binary == nil && l.ContentType != record.Protobuf:
		err = errors.New(`"data" is missing; for an event without fields, it is {}`)
	}
	if err != nil {
		return e, fmt.Errorf("%w: %w", event.ErrInvalid, err)
	}
	t := s.types[e.Aggregate]
	if t == nil || !slices.Contains(t.Events, e.Type) { // place says so
		return e, nil
	}
	if e.ContentType = cmp.Or(e.ContentType, record.Protobuf); l.Data != nil {
		e.ContentType, e.Data = record.JSON, l.Data
	}
	if typ := t.Messages[e.Type]; typ != nil { // otherwise it is retired
		m := typ.New().Interface()
		if err = schemas.Unmarshal(e.ContentType, e.Data, m); err == nil && l.Data != nil {
			e.ContentType = record.Protobuf
			e.Data, err = schemas.Marshal(m)
		}
	}
	if err != nil {
		return e, fmt.Errorf("the data of %s: %w", e.Type, err)
	}
	return e, nil
}

func (s *sorter) flush() error {
	slices.SortStableFunc(s.sorted, func(a, b *command) int { return a.recorded().Compare(b.recorded()) })
	out, err := os.CreateTemp("", "cqrsflow-restore-*.jsonl.zst")
	if err != nil {
		return err
	}
	s.runs = append(s.runs, &run{sorted: out})
	_ = os.Remove(out.Name()) // where an open file cannot be removed, Close does it
	w := newFileWriter(out, "")
	for _, c := range s.sorted {
		if err := w.write(c); err != nil {
			return err
		}
	}
	s.sorted, s.bytes = nil, 0
	return w.zip.Close()
}
