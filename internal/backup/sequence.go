package backup

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/spill"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/topology"
)

// maxAttributeBytes limits the attributes of an event. It is far more than the headers of any event need, and it
// still fits into a Kafka record together with the event's data.
const maxAttributeBytes = 16 << 10

// sequence checks that the lines of a partition are complete and in order.
type sequence struct {
	*verifier
	// at identifies the partition. Its Aggregate field is the name of the log.
	at event.Position
	// isKeyed is true if the log is a keyed boundary.
	isKeyed bool
	// versions contains the last version of each stream.
	versions spill.Map[event.Address]
	events   int64
	// nextOffset is the lowest offset that the next event may have.
	nextOffset int64
	// nextEventless is the lowest command offset that the next command without events may have.
	nextEventless int64
	// continued is the previous event if its command has more events, and nil otherwise.
	continued *event.Envelope
	// commandBytes is the size of the current command so far.
	commandBytes int64
	// These are the sizes, in bytes, of the largest command, line and zstd window so far. See mergeMemory.
	largestCommand, largestLine, largestWindow int64
}

// mergeMemory returns the maximum memory, in bytes, that the partition needs while a restore merges it with the others.
func (s *sequence) mergeMemory() int64 { return s.largestWindow + s.largestLine + s.largestCommand }

// add checks the next line.
func (s *sequence) add(text []byte) error {
	if err := s.checkSize(int64(len(text))); err != nil {
		return err
	}

	parsed, err := parseBackupLine(text)
	if err != nil {
		return err
	}

	envelope := parsed.envelope()
	if envelope.Aggregate != s.at.Aggregate {
		envelope.Boundary = s.at.Aggregate
	}

	if err := s.checkAddress(&envelope); err != nil {
		return err
	}

	if err := s.checkCommand(&envelope); err != nil {
		return err
	}

	if envelope.Type == record.OutcomeType {
		return s.addEventless(parsed)
	}

	return s.addEvent(&envelope)
}

// checkSize records the size of a line, and returns an error if a restore would exceed its memory limit.
func (s *sequence) checkSize(lineBytes int64) error {
	if s.continued == nil {
		s.commandBytes = 0
	}

	s.commandBytes += lineBytes + eventOverhead
	s.largestCommand = max(s.largestCommand, s.commandBytes)
	s.largestLine = max(s.largestLine, lineBytes)
	if s.mergeBytes+s.mergeMemory() > s.mergeLimit {
		return fmt.Errorf("a restore would need more than %d bytes for one command of each partition%s",
			s.mergeLimit, largeEventsHint)
	}

	return nil
}

// parseBackupLine parses a line as a backup writes it.
func parseBackupLine(text []byte) (*line, error) {
	var parsed line
	if err := json.Unmarshal(text, &parsed, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("it is not an event in JSON: %.200s", err.Error())
	}

	attributeBytes := len(parsed.Type) + len(parsed.Subject) + len(parsed.CausationID) + len(parsed.CorrelationID) +
		len(parsed.TraceParent) +
		len(parsed.Principal) + len(parsed.Variant) + len(parsed.Origin) + len(parsed.Transaction) +
		len(parsed.Digest) + len(parsed.ContentType)
	switch {
	case attributeBytes > maxAttributeBytes:
		return nil, fmt.Errorf("its attributes have %d bytes; at most %d are allowed",
			attributeBytes, maxAttributeBytes)
	case parsed.Type == "":
		return nil, errors.New(`"type" is missing`)
	case parsed.RecordedTime.IsZero():
		return nil, errors.New(`"recordedtime" is missing`)
	case !fitsNanoseconds(parsed.RecordedTime):
		return nil, errors.New(`"recordedtime" must be after 1677 and before 2262`)
	case parsed.Data != nil:
		return nil, errors.New(`it has "data", but a backup has "data_base64"`)
	case parsed.Reactions < 0 || parsed.Version < 0:
		return nil, errors.New(`"reactions" or "streamversion" is negative`)
	case parsed.Principal != "" && !strings.HasPrefix(parsed.Principal, "user:") &&
		!strings.HasPrefix(parsed.Principal, "service:"):
		return nil, fmt.Errorf(`"principal" is %.200q; it must be user:ID or service:ID`, parsed.Principal)
	}

	if err := parsed.Metadata.Check(); err != nil {
		return nil, err
	}

	return &parsed, nil
}

// checkAddress checks that the stream belongs to this partition. This ensures that no stream is in two partitions, so
// the versions of one partition can be discarded before the next partition is checked.
func (s *sequence) checkAddress(e *event.Envelope) error {
	stream := e.Address()
	if err := errors.Join(stream.Check(), e.Target().Check()); err != nil {
		return err
	}

	if err := event.CheckStreamID(event.StreamID(e.Aggregate)); err != nil {
		return fmt.Errorf("%.100q is not the name of an aggregate type", e.Aggregate)
	}

	log := s.at.Aggregate
	if first, found := s.logs[e.Aggregate]; found && first != log {
		return fmt.Errorf("%s is in the files of %s, but other streams of its type are in those of %s",
			stream, log, first)
	}

	s.logs[e.Aggregate] = log
	if want := topology.PartitionOf(wire.RecordKey(stream, s.isKeyed), s.partitions[log]); want != s.at.Partition {
		return fmt.Errorf("%s belongs to partition %d of %d", stream, want, s.partitions[log])
	}

	return nil
}

// checkCommand checks that all events of one command have the same subject, transaction and recorded time.
func (s *sequence) checkCommand(current *event.Envelope) error {
	previous := s.continued
	s.continued = nil
	if !current.LastOfCommand {
		s.continued = current
	}

	if current.Type == record.OutcomeType && (previous != nil || !current.LastOfCommand) {
		return errors.New("a command without events is part of another command")
	}
	if previous == nil {
		return nil
	}

	if previous.Target() != current.Target() || previous.Transaction != current.Transaction ||
		!previous.RecordedTime.Equal(current.RecordedTime) {
		return errors.New(`the line before is "continued", but this one is of another command`)
	}

	return nil
}

// addEventless checks the order of a command without events. The ID of its line is "<partition>-<command offset>".
func (s *sequence) addEventless(l *line) error {
	_, number, _ := strings.Cut(l.ID, "-")
	offset, err := strconv.ParseInt(number, 10, 64)
	if err != nil || offset < s.nextEventless {
		return fmt.Errorf("the command %.100q is repeated or out of order", l.ID)
	}

	s.nextEventless = offset + 1
	return nil
}

// addEvent checks the version, the offset and the data of an event.
func (s *sequence) addEvent(e *event.Envelope) error {
	stream := e.Address()
	last, _ := s.versions.Get(stream)
	if next := event.Version(last[0]) + 1; e.Version != next {
		return fmt.Errorf("it has version %d of %s, but the next version is %d: a line is missing, repeated or moved",
			e.Version, stream, next)
	}

	if e.Offset < s.nextOffset {
		return fmt.Errorf("it has offset %d after offset %d: a line is repeated or moved", e.Offset, s.nextOffset-1)
	}

	s.versions.Set(stream, spill.Value{int64(e.Version)})
	s.nextOffset = e.Offset + 1
	s.events++
	return s.checkData(e)
}

// checkData decodes the data of an event. It skips the events that a restore rejects because of their type or size.
func (s *sequence) checkData(e *event.Envelope) error {
	t := s.types[e.Aggregate]
	if t == nil || t.Messages[e.Type] == nil || len(e.Data) > s.eventBytes {
		return nil
	}

	if err := decodeBody(t, e, t.Messages[e.Type].New().Interface()); err != nil {
		return fmt.Errorf("this program cannot decode its data: %w", err)
	}

	return nil
}
