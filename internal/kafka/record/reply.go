package record

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// reply is the JSON value of a record in a service's reply topic. docs/format/records.md describes it.
type reply struct {
	CommandID  string             `json:"commandId"`
	Tenant     string             `json:"tenant,omitempty"`
	Boundary   string             `json:"boundary,omitempty"`
	Aggregate  string             `json:"aggregate"`
	Stream     event.StreamID     `json:"stream"`
	Outcome    string             `json:"outcome"`
	Code       string             `json:"code,omitempty"`
	Message    string             `json:"message,omitempty"`
	Errors     []event.FieldError `json:"errors,omitempty"`
	Replayed   bool               `json:"replayed,omitempty"`
	Uncompared bool               `json:"uncompared,omitempty"`
	Version    event.Version      `json:"version,omitempty"`
	Position   string             `json:"position,omitempty"`
	// Partition and Offset locate the command. They distinguish the attempts to send it.
	Partition int32 `json:"partition"`
	Offset    int64 `json:"offset"`
}

// replyFailed is the outcome of a reply if wire.Outcome.IsFailure. In the log, its kind is event.Rejected.
const replyFailed = "failed"

// Reply returns the record that tells a service the outcome of its command. It contains no state and no events.
func Reply(outcome *wire.Outcome, topic string) *kgo.Record {
	value := reply{
		CommandID:  outcome.CommandID,
		Tenant:     outcome.Tenant,
		Boundary:   outcome.Boundary,
		Aggregate:  outcome.Aggregate,
		Stream:     outcome.Stream,
		Outcome:    outcome.Kind.String(),
		Code:       outcome.Code,
		Message:    outcome.Explanation(),
		Errors:     outcome.Fields[:min(len(outcome.Fields), wire.MaxExplainedFields)],
		Replayed:   outcome.Replayed,
		Uncompared: outcome.Uncompared,
		Partition:  outcome.Partition,
		Offset:     outcome.CommandOffset,
	}
	if outcome.IsFailure() {
		value.Outcome = replyFailed
	}

	// A sender without permission must not learn whether the stream exists.
	if outcome.Kind != event.Denied && outcome.Kind != event.Invalid {
		value.Version = outcome.Version
		value.Position = outcome.SenderPosition().String()
	}

	encoded, _ := json.Marshal(value) // cannot fail for texts and numbers
	rec := &kgo.Record{Topic: topic, Key: []byte(outcome.Address().Key()), Value: encoded}
	rec.Headers = []kgo.RecordHeader{
		{Key: hCausationID, Value: []byte(value.CommandID)},
		{Key: hOutcome, Value: []byte(value.Outcome)},
	}
	if value.Code != "" {
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: hCode, Value: []byte(value.Code)})
	}

	return rec
}

// ParseReply reads a record that Reply has created. Errors wrap event.ErrUndecodable.
func ParseReply(rec *kgo.Record) (wire.Outcome, error) {
	fail := func(err error) (wire.Outcome, error) {
		return wire.Outcome{}, fmt.Errorf("%w: reply %s/%d@%d: %w",
			event.ErrUndecodable, rec.Topic, rec.Partition, rec.Offset, err)
	}
	var value reply
	err := json.Unmarshal(rec.Value, &value)
	if err != nil {
		return fail(err)
	}

	outcome := wire.Outcome{
		CommandID:     value.CommandID,
		Tenant:        value.Tenant,
		Boundary:      value.Boundary,
		Aggregate:     value.Aggregate,
		Stream:        value.Stream,
		Code:          value.Code,
		Message:       value.Message,
		Fields:        value.Errors,
		Replayed:      value.Replayed,
		Uncompared:    value.Uncompared,
		Version:       value.Version,
		Partition:     value.Partition,
		CommandOffset: value.Offset,
	}
	if len(value.Errors) > 0 { // Outcome.Explanation appends them again.
		outcome.Message, _, _ = strings.Cut(value.Message, wire.Explain("", value.Errors))
	}
	if value.Position != "" {
		if outcome.Position, err = event.ParsePosition(value.Position); err != nil {
			return fail(err)
		}
	}

	if value.Outcome == replyFailed {
		value.Outcome = event.Rejected.String()
	}

	for kind := event.Accepted; kind <= event.Invalid; kind++ {
		if kind.String() == value.Outcome {
			outcome.Kind = kind
			return outcome, nil
		}
	}

	return fail(fmt.Errorf("the outcome %.20q is unknown", value.Outcome))
}
