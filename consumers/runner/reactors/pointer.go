package reactors

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/runner"
	"github.com/cqrsflow/cqrsflow/event"
)

// pointer is a dead letter. It contains the offset of the event and the reason for the failure. The event is in the
// partition that has the same number as the pointer's partition.
type pointer struct {
	runner.DeadLetter
	// version is the event's version. It distinguishes the event from another one at the same offset of a recreated
	// topic.
	version event.Version
	// commandIDs selects the commands to send, if the event's other commands were decided before a backup. nil selects
	// all commands.
	commandIDs []string
}

// action is what an operator requests for a dead-lettered stream.
type action string

const (
	retry action = "retry"
	drop  action = "drop"
)

// mark is an operator's request for the first dead letter of a stream. It is void if that event has been retried or
// dropped since.
type mark struct {
	action   action
	offset   int64
	attempts int
}

// format is the version of the format in docs/format/parked.md. Readers reject later versions.
const format = 1

// pointerValue and markValue are the JSON of the records.
type pointerValue struct {
	Format         int             `json:"format"`
	Stream         event.StreamKey `json:"stream"`
	Version        event.Version   `json:"version"`
	Reason         string          `json:"reason"`
	Attempts       int             `json:"attempts"`
	Retry          bool            `json:"retry,omitempty"`
	DeadLetteredAt time.Time       `json:"parkedAt"`
	Commands       []string        `json:"commands,omitempty"`
}

type markValue struct {
	Format   int    `json:"format"`
	Action   action `json:"action"`
	Offset   int64  `json:"offset"`
	Attempts int    `json:"attempts"`
}

// The separators after the reactor's name in a record's key. Reactors share the topic, and their names cannot contain
// either.
const (
	pointerSeparator = "@"
	markSeparator    = "!"
)

func pointerKey(reactor string, offset int64) []byte {
	return strconv.AppendInt([]byte(reactor+pointerSeparator), offset, 10)
}

func markKey(reactor string, stream event.StreamKey) []byte {
	return []byte(reactor + markSeparator + string(stream))
}

// topicPartition is a partition of a topic.
type topicPartition struct {
	topic     string
	partition int32
}

func (p topicPartition) record(key, value []byte) *kgo.Record {
	r := &kgo.Record{Topic: p.topic, Partition: p.partition, Key: key, Value: value}
	if value != nil {
		r.Headers = []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/json")}}
	}

	return r
}

// put returns the record for a pointer.
func (p topicPartition) put(reactor string, ptr *pointer) (*kgo.Record, error) {
	v, err := json.Marshal(pointerValue{
		Format:         format,
		Stream:         ptr.Stream,
		Version:        ptr.version,
		Reason:         ptr.Reason,
		Attempts:       ptr.Attempts,
		Retry:          ptr.Retry,
		DeadLetteredAt: ptr.DeadLetteredAt.UTC(),
		Commands:       ptr.commandIDs,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the pointer to offset %d: %w", ptr.Offset, err)
	}

	return p.record(pointerKey(reactor, ptr.Offset), v), nil
}

// mark returns the record for a mark.
func (p topicPartition) mark(reactor string, stream event.StreamKey, m mark) (*kgo.Record, error) {
	v, err := json.Marshal(markValue{format, m.action, m.offset, m.attempts})
	if err != nil {
		return nil, fmt.Errorf("encode the mark of %s: %w", stream, err)
	}

	return p.record(markKey(reactor, stream), v), nil
}

func parsePointer(at int64, value []byte) (pointer, error) {
	var v pointerValue
	if err := parse(value, &v, &v.Format); err != nil {
		return pointer{}, err
	}

	if err := v.Stream.In("").Check(); err != nil {
		return pointer{}, err
	}

	return pointer{
		version:    v.Version,
		commandIDs: v.Commands,
		DeadLetter: runner.DeadLetter{
			Stream: v.Stream, Offset: at, Reason: v.Reason, Attempts: v.Attempts,
			Retry: v.Retry, DeadLetteredAt: v.DeadLetteredAt,
		},
	}, nil
}

func parseMark(value []byte) (mark, error) {
	var v markValue
	if err := parse(value, &v, &v.Format); err != nil {
		return mark{}, err
	}

	if v.Action != retry && v.Action != drop {
		return mark{}, fmt.Errorf("its action is %q", v.Action)
	}

	return mark{v.Action, v.Offset, v.Attempts}, nil
}

// parse decodes value into v, and verifies the format. got must point to the field Format of v.
func parse(value []byte, v any, got *int) error {
	if err := json.Unmarshal(value, v); err != nil {
		return err
	}
	if *got < 1 || *got > format {
		return fmt.Errorf("it has format %d; this program reads up to %d", *got, format)
	}

	return nil
}

// maxReasonBytes is the maximum length in bytes of the stored reason of a dead letter.
const maxReasonBytes = 1000

// failedPointer returns the pointer to an event whose reaction failed with err.
func failedPointer(stream event.StreamKey, offset int64, version event.Version, err error, attempts int) pointer {
	reason := err.Error()
	if len(reason) > maxReasonBytes {
		reason = strings.ToValidUTF8(reason[:maxReasonBytes], "")
	}

	return pointer{
		version: version,
		DeadLetter: runner.DeadLetter{
			Stream:         stream,
			Offset:         offset,
			Reason:         reason,
			Attempts:       attempts,
			DeadLetteredAt: time.Now(),
		},
	}
}

// blockedPointer returns the pointer to an event that waits behind the failed event at the offset first.
func blockedPointer(stream event.StreamKey, offset int64, version event.Version, first int64) pointer {
	return pointer{version: version, DeadLetter: runner.DeadLetter{
		Stream: stream, Offset: offset, DeadLetteredAt: time.Now(),
		Reason: fmt.Sprintf("behind the event at offset %d", first),
	}}
}
