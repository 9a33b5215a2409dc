package record

import (
	stdjson "encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
)

// causeText returns the header cqrs-cause: "purchases;order/3@17;0".
func causeText(c event.Cause) string {
	return c.Reactor + ";" + c.Event.String() + ";" + strconv.Itoa(c.Failures)
}

var causePattern = regexp.MustCompile(`^([a-z][a-z0-9_]{0,40});([^;]{1,100});([0-9]{1,9})$`)

func parseCause(text []byte) (event.Cause, bool) {
	parts := causePattern.FindSubmatch(text)
	if parts == nil {
		return event.Cause{}, false
	}

	at, err := event.ParsePosition(string(parts[2]))
	if err != nil {
		return event.Cause{}, false
	}

	failures, _ := parseDigits(parts[3])
	return event.Cause{Reactor: string(parts[1]), Event: at, Failures: int(failures)}, true
}

// DeadLetter is a reactor's command in the dead-letter queue, the parked topic of the command's aggregate type
// (docs/format/parked.md).
type DeadLetter struct {
	// Cause and CommandID are in the record's key, except for Cause.Failures. Aggregate and Partition follow from where
	// it is.
	Cause     event.Cause `json:"-"`
	CommandID string      `json:"-"`
	Aggregate string      `json:"-"`
	Partition int32       `json:"-"`

	Stream event.StreamKey `json:"stream"`
	// Command is the command's type, and Offset that of its last attempt in the commands topic.
	Command string `json:"command"`
	Offset  int64  `json:"offset"`
	Reason  string `json:"reason"`
	// Automatic permits retries that no operator has asked for.
	Automatic bool `json:"automatic,omitempty"`
	// DeadLetteredAt is when the last attempt failed.
	DeadLetteredAt time.Time `json:"parkedAt"`
}

// deadLetterValue is the record's JSON.
type deadLetterValue struct {
	Format   int `json:"format"`
	Attempts int `json:"attempts"`
	*DeadLetter
}

const (
	deadLetterFormat = 1
	// keySeparator separates the parts of a key. The other records of the topic have another sign after the reactor's
	// name.
	keySeparator = "#"
)

// Tombstone returns the record that removes the command from the topic.
func (p *DeadLetter) Tombstone(topic string) *kgo.Record {
	return &kgo.Record{
		Topic:     topic,
		Partition: p.Partition,
		Key:       []byte(p.Cause.Reactor + keySeparator + p.Cause.Event.String() + keySeparator + p.CommandID),
	}
}

// Record returns the record that parks the command.
func (p *DeadLetter) Record(topic string) *kgo.Record {
	r := p.Tombstone(topic)
	// cannot fail: the time is that of a clock
	r.Value, _ = stdjson.Marshal(deadLetterValue{deadLetterFormat, p.Cause.Failures, p})
	r.Headers = []kgo.RecordHeader{{Key: hContentType, Value: json}}
	return r
}

// IsDeadLetter reports whether a record of a parked topic parks a command of the reactor, or removes one. Only the
// processor parks, and it does so in transactions.
func IsDeadLetter(r *kgo.Record, reactor string) bool {
	return strings.HasPrefix(unsafeString(r.Key), reactor+keySeparator) && (r.Value == nil || r.Attrs.IsTransactional())
}

// ParseDeadLetter reads a record that parks a command. Its error wraps event.ErrCorrupt.
func ParseDeadLetter(r *kgo.Record, aggregate string) (DeadLetter, error) {
	p := DeadLetter{Aggregate: aggregate, Partition: r.Partition}
	v := deadLetterValue{DeadLetter: &p}
	err := stdjson.Unmarshal(r.Value, &v)
	if err == nil && v.Format != deadLetterFormat {
		err = fmt.Errorf("it has format %d; this program reads %d", v.Format, deadLetterFormat)
	}

	var rest, at string
	p.Cause.Reactor, rest, _ = strings.Cut(string(r.Key), keySeparator)
	at, p.CommandID, _ = strings.Cut(rest, keySeparator)
	p.Cause.Failures = v.Attempts
	if err == nil {
		p.Cause.Event, err = event.ParsePosition(at)
	}

	if err != nil {
		return p, fmt.Errorf("%w: the parked command %q at %s/%d@%d cannot be read: %w",
			event.ErrCorrupt, r.Key, r.Topic, r.Partition, r.Offset, err)
	}

	return p, nil
}
