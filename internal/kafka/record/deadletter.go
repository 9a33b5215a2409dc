package record

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// causePattern matches the result of wire.Cause.String. The position becomes part of a dead letter's key, so it must
// not contain keySeparator.
var causePattern = regexp.MustCompile(
	`^([a-z][a-z0-9_]{0,40});([\w./@-]{1,100});([0-9]{1,9});([0-9]{1,9})(?:;([0-9a-f]{16}))?$`)

// parseCause parses the result of wire.Cause.String, and reports whether the text is valid.
func parseCause(text []byte) (wire.Cause, bool) {
	parts := causePattern.FindSubmatch(text)
	if parts == nil {
		return wire.Cause{}, false
	}

	at, err := event.ParsePosition(string(parts[2]))
	if err != nil {
		return wire.Cause{}, false
	}

	failures, _ := parseDigits(parts[3])
	count, _ := parseDigits(parts[4])
	return wire.Cause{
		Reactor:  string(parts[1]),
		Event:    at,
		Failures: int(failures),
		Count:    int(count),
		Others:   string(parts[5]),
	}, true
}

// DeadLetter is a reactor's command in the dead-letter queue. The queue is the ".dead-letters" topic of the command's
// aggregate type (consumers/internal/reactors/FORMAT.md).
type DeadLetter struct {
	// CommandID, and the reactor and the event of Cause, are stored in the record's key. Aggregate and Partition follow
	// from the record's topic and partition.
	Cause     wire.Cause `json:"-"`
	CommandID string     `json:"-"`
	Aggregate string     `json:"-"`
	Partition int32      `json:"-"`

	Stream event.StreamKey `json:"stream"`
	// Command is the command's type. Offset is the offset of its last attempt in the commands topic.
	Command string `json:"command"`
	Offset  int64  `json:"offset"`
	Reason  string `json:"reason"`
	// Rejection is the code with which the command's handler has rejected the last attempt, or empty.
	Rejection string `json:"rejection,omitempty"`
	// Automatic permits retries that no operator has requested.
	Automatic bool `json:"automatic,omitempty"`
	// ReleaseMismatch is wire.Outcome.IsReleaseMismatch of the last attempt. The automatic retries then have no limit.
	ReleaseMismatch bool `json:"releaseMismatch,omitempty"`
	// ReadAgain is wire.Command.ReadAgain for the retries of the command.
	ReadAgain bool `json:"readAgain,omitempty"`
	// Unverified is true if the command had no valid signature, so that anybody may have named its cause. It is stored
	// in the key, together with Offset, so that such a dead letter replaces no other.
	Unverified bool `json:"-"`
	// DeadLetteredAt is when the last attempt failed.
	DeadLetteredAt time.Time `json:"deadLetteredAt"`
}

// SetRejection describes a rejection by the command's handler. It leaves out the message, which may quote personal
// data, so that no erasure has to wait for the dead letter. A retry can therefore follow an erasure, and needs
// ReadAgain, with which the processor does not store erased data again.
func (letter *DeadLetter) SetRejection(code string) {
	letter.Rejection = code
	letter.Reason = "rejected with the code " + code
	letter.ReadAgain = true
}

// deadLetterValue is the record's JSON.
type deadLetterValue struct {
	Format   int    `json:"format"`
	Attempts int    `json:"attempts"`
	Count    int    `json:"count"`
	Others   string `json:"others,omitempty"`
	*DeadLetter
}

const (
	// deadLetterFormat is the version of the JSON.
	deadLetterFormat = 1
	// keySeparator separates the parts of a key. It also distinguishes these keys from the other keys in the topic, in
	// which a different character follows the reactor's name.
	keySeparator = "#"
	// unverifiedPrefix and the command's offset follow the reactor's name in the key of an unverified dead letter.
	unverifiedPrefix = "?"
)

// Tombstone returns the record that removes the command from the topic.
func (letter *DeadLetter) Tombstone(topic string) *kgo.Record {
	parts := []string{letter.Cause.Reactor}
	if letter.Unverified {
		parts = append(parts, unverifiedPrefix+strconv.FormatInt(letter.Offset, 10))
	}

	parts = append(parts, letter.Cause.Event.String(), letter.CommandID, string(letter.Stream))
	return &kgo.Record{Topic: topic, Partition: letter.Partition, Key: []byte(strings.Join(parts, keySeparator))}
}

// Record returns the record that adds the command to the dead-letter queue.
func (letter *DeadLetter) Record(topic string) *kgo.Record {
	r := letter.Tombstone(topic)
	value := deadLetterValue{
		Format:     deadLetterFormat,
		Attempts:   letter.Cause.Failures,
		Count:      letter.Cause.Count,
		Others:     letter.Cause.Others,
		DeadLetter: letter,
	}
	r.Value, _ = json.Marshal(value) // only an out-of-range time could fail, and this time comes from a clock
	r.Headers = []kgo.RecordHeader{{Key: hContentType, Value: jsonType}}
	return r
}

// IsDeadLetter reports whether a record of a dead-letter topic adds or removes a dead letter of the reactor. Only the
// processor adds dead letters, and it does so in transactions.
func IsDeadLetter(r *kgo.Record, reactor string) bool {
	return strings.HasPrefix(unsafeString(r.Key), reactor+keySeparator) && (r.Value == nil || r.Attrs.IsTransactional())
}

// ParseDeadLetter reads a record that contains a dead letter. Its error wraps event.ErrCorrupt.
func ParseDeadLetter(rec *kgo.Record, aggregate string) (DeadLetter, error) {
	letter := DeadLetter{Aggregate: aggregate, Partition: rec.Partition}
	value := deadLetterValue{DeadLetter: &letter}
	decodeErr := json.Unmarshal(rec.Value, &value)

	// The parts of the key are returned even if the value is corrupt.
	reactor, rest, _ := strings.Cut(string(rec.Key), keySeparator)
	letter.Unverified = strings.HasPrefix(rest, unverifiedPrefix)
	if letter.Unverified {
		_, rest, _ = strings.Cut(rest, keySeparator)
	}

	position, commandID, _ := strings.Cut(rest, keySeparator)
	letter.Cause.Reactor = reactor
	letter.Cause.Failures = value.Attempts
	letter.Cause.Count = value.Count
	letter.Cause.Others = value.Others
	letter.CommandID = strings.TrimSuffix(commandID, keySeparator+string(letter.Stream))

	corrupt := func(err error) error {
		return fmt.Errorf("%w: the dead letter %q at %s/%d@%d cannot be read: %w",
			event.ErrCorrupt, rec.Key, rec.Topic, rec.Partition, rec.Offset, err)
	}
	if decodeErr != nil {
		return letter, corrupt(decodeErr)
	}
	if value.Format != deadLetterFormat {
		return letter, corrupt(fmt.Errorf("it has format %d; this program reads %d", value.Format, deadLetterFormat))
	}

	var err error
	if letter.Cause.Event, err = event.ParsePosition(position); err != nil {
		return letter, corrupt(err)
	}

	return letter, nil
}
