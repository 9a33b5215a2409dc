//go:build integration || full

package random_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// eventLog has the events of each stream, in the order of their versions. The names in them are empty, because they
// are encrypted.
type eventLog map[stream][]proto.Message

// message is a record of a commands topic or of an events topic.
type message struct {
	stream stream
	body   proto.Message
	record validate.Record
}

// parseMessages reads records as docs/format/records.md describes them.
func parseMessages(records []validate.Record) (messages []message, err error) {
	for _, record := range records {
		// A restore fills the commands topics with empty records.
		if len(record.Headers) == 0 {
			continue
		}

		name := protoreflect.FullName(record.Headers["ce_type"])
		messageType, err := protoregistry.GlobalTypes.FindMessageByName(name)
		if err != nil {
			return nil, fmt.Errorf("%v: %w", &record, err)
		}

		// The encrypted fields are an unknown field.
		unmarshal := protojson.Unmarshal
		if record.Headers["content-type"] == "application/protobuf" {
			unmarshal = proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal
		}

		body := messageType.New().Interface()
		if err := unmarshal(record.Value, body); err != nil {
			return nil, fmt.Errorf("%v: %w", &record, err)
		}

		messages = append(messages, message{stream: streamOf(record), body: body, record: record})
	}

	return messages, nil
}

// recorded returns the recorded time of an event.
func (m message) recorded() time.Time {
	at, _ := time.Parse(time.RFC3339, m.record.Headers["ce_recordedtime"])
	return at
}

// newEventLog requires that the versions of each stream have no gaps and no duplicates.
func newEventLog(events []message) (eventLog, error) {
	log := eventLog{}
	for _, e := range events {
		if got, want := e.record.Headers["ce_streamversion"], fmt.Sprint(len(log[e.stream])+1); got != want {
			return nil, lawEffects.violated("%v has the version %s, want %s", e.stream, got, want)
		}

		log[e.stream] = append(log[e.stream], e.body)
	}

	return log, nil
}

// has reports whether a stream has an event with a ref.
func (log eventLog) has(s stream, ref string) bool {
	return slices.ContainsFunc(log[s], func(m proto.Message) bool {
		event, isBankEvent := m.(body)
		return isBankEvent && event.GetRef() == ref
	})
}

// isCredit reports whether an event is a credit with a ref.
func isCredit(body proto.Message, ref string) bool {
	credited, ok := body.(*bankv1.Credited)
	return ok && credited.Ref == ref
}

// countCredits returns the number of credits with a ref.
func (log eventLog) countCredits(ref string) (count int) {
	for _, events := range log {
		for _, event := range events {
			if isCredit(event, ref) {
				count++
			}
		}
	}

	return count
}

// logs are the names in the topics of the accounts and cards, and of the payouts.
var logs = []string{"bank", "payout"}

// readEvents returns the events of the current system.
func (r *run) readEvents() ([]message, error) {
	target := r.target()
	var records []validate.Record
	for _, log := range logs {
		more, err := validate.ReadTopic(r.ctx, target, target.Topic(log+".events"))
		if err != nil {
			return nil, err
		}

		records = append(records, more...)
	}

	return parseMessages(records)
}

// outcome is a record of an outcomes topic.
type outcome struct {
	*cqrsflowv1.Outcome
	// principal is the verified sender of the command, or empty.
	principal string
	command   commandPosition
	commandID string
}

// The principals of the program's consumers. Subscribers and workers send as the application.
const (
	reactorPrincipal     = "service:react"
	inboundPrincipal     = "service:inbound." + bank.Inbound
	applicationPrincipal = "service:app"
)

// commandPosition locates a command in the topic of its log.
type commandPosition struct {
	partition int32
	offset    int64
}

// commandOf returns the position of the command that an event or an outcome belongs to.
func commandOf(record validate.Record) commandPosition {
	offset, _ := record.Number("ce_commandoffset") // without it, the command seems to lack the record
	return commandPosition{record.Partition, offset}
}

// position returns the position of a command.
func (m message) position() commandPosition {
	return commandPosition{m.record.Partition, m.record.Offset}
}

func parseOutcomes(records []validate.Record) (outcomes []outcome, err error) {
	for _, record := range records {
		o := outcome{
			Outcome:   &cqrsflowv1.Outcome{},
			principal: record.Headers["cqrs-auth"],
			command:   commandOf(record),
			commandID: record.Headers["ce_causationid"],
		}
		if err := proto.Unmarshal(record.Value, o.Outcome); err != nil {
			return nil, fmt.Errorf("%v: %w", &record, err)
		}

		outcomes = append(outcomes, o)
	}

	return outcomes, nil
}

func streamOf(record validate.Record) stream {
	tenant, rest, _ := strings.Cut(record.Key, "/")
	if aggregate, id, inBoundary := strings.Cut(record.Headers["ce_subject"], "/"); inBoundary {
		return stream{tenant, aggregate, id}
	}

	return stream{tenant, "payout", rest}
}
