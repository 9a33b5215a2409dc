package reactors

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// pointer is a dead letter of a reactor. It does not contain the event, but points to it: it contains the event's
// offset, and the reason for the failure. The event is in the events topic, in the partition with the same number as
// the partition of the dead-letter topic that contains the pointer.
type pointer struct {
	readmodel.DeadLetter
	// version is the event's version. It distinguishes the event from another one at the same offset of a recreated
	// topic.
	version event.Version
	// eventType and recordedTime describe the event to operators, without reading it.
	eventType    string
	recordedTime time.Time
	// commands contains the commands that remain to be sent. It is set after a backup was restored in
	// which the event's other commands had been decided. nil means all commands.
	commands []consumerinfo.PendingCommand
	// isReadAgain is true if the event has failed after a seek.
	isReadAgain bool
}

// mark is an operator's request to retry the dead letters of a stream. It has no effect if the stream's first dead
// letter has been retried or removed since.
type mark struct {
	// offset and attempts are those of that dead letter at the time of the request.
	offset   int64
	attempts int
}

// retryAction is the only action that a mark can request.
const retryAction = "retry"

// format is the version of the format in FORMAT.md. Readers reject later versions.
const format = 1

// pointerValue is the JSON value of a pointer's record.
type pointerValue struct {
	Format         int                           `json:"format"`
	Stream         event.StreamKey               `json:"stream"`
	Version        event.Version                 `json:"version"`
	Type           string                        `json:"type,omitempty"`
	RecordedTime   time.Time                     `json:"recordedTime,omitzero"`
	Reason         string                        `json:"reason"`
	Attempts       int                           `json:"attempts"`
	Retry          bool                          `json:"retry,omitempty"`
	DeadLetteredAt time.Time                     `json:"deadLetteredAt"`
	Commands       []consumerinfo.PendingCommand `json:"commands,omitempty"`
	ReadAgain      bool                          `json:"readAgain,omitempty"`
}

// markValue is the JSON value of a mark's record.
type markValue struct {
	Format   int    `json:"format"`
	Action   string `json:"action"`
	Offset   int64  `json:"offset"`
	Attempts int    `json:"attempts"`
}

// The separators after the reactor's name in a record's key. Reactors share the topic, and their names cannot contain
// either.
const (
	pointerSeparator = "@"
	markSeparator    = "!"
)

// pointerKey returns the record key of a pointer, such as "purchases@42".
func pointerKey(reactor string, offset int64) []byte {
	return strconv.AppendInt([]byte(reactor+pointerSeparator), offset, 10)
}

// markKey returns the record key of a mark, such as "purchases!o-1".
func markKey(reactor string, stream event.StreamKey) []byte {
	return []byte(reactor + markSeparator + string(stream))
}

// topicPartition is a partition of a topic.
type topicPartition struct {
	topic     string
	partition int32
}

// record returns a record for this partition. A nil value removes the pointer or mark with that key.
func (p topicPartition) record(key, value []byte) *kgo.Record {
	r := &kgo.Record{Topic: p.topic, Partition: p.partition, Key: key, Value: value}
	if value != nil {
		r.Headers = []kgo.RecordHeader{{Key: "content-type", Value: []byte("application/json")}}
	}

	return r
}

// put returns the record for a pointer.
func (p topicPartition) put(reactor string, ptr *pointer) (*kgo.Record, error) {
	value, err := json.Marshal(pointerValue{
		Format:         format,
		Stream:         ptr.Stream,
		Version:        ptr.version,
		Type:           ptr.eventType,
		RecordedTime:   ptr.recordedTime.UTC(),
		Reason:         ptr.Reason,
		Attempts:       ptr.Attempts,
		Retry:          ptr.Retry,
		DeadLetteredAt: ptr.DeadLetteredAt.UTC(),
		Commands:       ptr.commands,
		ReadAgain:      ptr.isReadAgain,
	})
	if err != nil {
		return nil, fmt.Errorf("encode the pointer to offset %d: %w", ptr.Offset, err)
	}

	return p.record(pointerKey(reactor, ptr.Offset), value), nil
}

// mark returns the record that asks to retry a stream, beginning with its first dead letter.
func (p topicPartition) mark(reactor string, first pointer) *kgo.Record {
	request := markValue{Format: format, Action: retryAction, Offset: first.Offset, Attempts: first.Attempts}
	value, _ := json.Marshal(request) // numbers and a string cannot fail
	return p.record(markKey(reactor, first.Stream), value)
}

// parsePointer decodes the value of a pointer's record. eventOffset comes from the record's key.
func parsePointer(eventOffset int64, value []byte) (pointer, error) {
	var decoded pointerValue
	if err := parse(value, &decoded, &decoded.Format); err != nil {
		return pointer{}, err
	}

	if err := decoded.Stream.In("").Check(); err != nil {
		return pointer{}, err
	}

	return pointer{
		version:      decoded.Version,
		eventType:    decoded.Type,
		recordedTime: decoded.RecordedTime,
		commands:     decoded.Commands,
		isReadAgain:  decoded.ReadAgain,
		DeadLetter: readmodel.DeadLetter{
			Stream: decoded.Stream, Offset: eventOffset, Reason: decoded.Reason, Attempts: decoded.Attempts,
			Retry: decoded.Retry, DeadLetteredAt: decoded.DeadLetteredAt,
		},
	}, nil
}

// parseMark decodes the value of a mark's record.
func parseMark(value []byte) (mark, error) {
	var v markValue
	if err := parse(value, &v, &v.Format); err != nil {
		return mark{}, err
	}

	if v.Action != retryAction {
		return mark{}, fmt.Errorf("its action is %q", v.Action)
	}

	return mark{offset: v.Offset, attempts: v.Attempts}, nil
}

// parse decodes the JSON in value into target, and verifies the format version. targetFormat must point to the Format
// field of target.
func parse(value []byte, target any, targetFormat *int) error {
	if err := json.Unmarshal(value, target); err != nil {
		return err
	}
	if *targetFormat < 1 || *targetFormat > format {
		return fmt.Errorf("it has format %d; this program reads up to %d", *targetFormat, format)
	}

	return nil
}

// maxReasonBytes is the maximum length in bytes of the stored reason of a dead letter.
const maxReasonBytes = 1000

// pointerTo returns a new pointer to an event, without a reason.
func pointerTo(e *event.Envelope, isReadAgain bool) pointer {
	return pointer{
		DeadLetter:   readmodel.DeadLetter{Stream: e.Key(), Offset: e.Offset, DeadLetteredAt: time.Now()},
		version:      e.Version,
		eventType:    e.Type,
		recordedTime: e.RecordedTime,
		isReadAgain:  isReadAgain,
	}
}

// failed returns the pointer after a further attempt has failed with err.
func (p pointer) failed(err error) pointer {
	p.Reason = bounded.Bytes(err.Error(), maxReasonBytes)
	p.Attempts++
	p.Retry = false
	return p
}

// behind returns the pointer while it waits behind the failed event at firstOffset.
func (p pointer) behind(firstOffset int64) pointer {
	p.Reason = fmt.Sprintf("behind the event at offset %d", firstOffset)
	p.Retry = false
	return p
}
