package outbound

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/consumers/internal/reactors"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
)

// The headers that are used in several places. https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/outbound.md
// lists all headers.
const (
	headerType        = "ce_type"
	headerContentType = "content-type"
	headerTraceParent = "traceparent"
)

// Records returns the records, in order, that an event causes. An error is the reason why the event would be
// dead-lettered. Records needs no server, so tests can call it with an event that has only Body and the fields that the
// handlers use. The values of [Registered] handlers lack their framing here, because that needs the registry.
func (s Spec) Records(e *event.Recorded) ([]Record, error) { return s.records(e, nil) }

func (s Spec) records(e *event.Recorded, framings framings) ([]Record, error) {
	outputs, err := s.callHandlers(e)
	if err != nil {
		return nil, err
	}

	var records []Record
	countByType := map[string]int{}
	for _, out := range outputs {
		record := out.Record
		if err := checkTimestamp(record.Timestamp); err != nil {
			return nil, err
		}

		record.Headers = map[string]string{}
		if e.TraceParent != "" {
			record.Headers[headerTraceParent] = e.TraceParent
		}

		maps.Copy(record.Headers, out.Headers)
		if framing := framings[out.subject]; framing != nil {
			record.Value = slices.Concat(framing, out.Value)
		}
		if out.data != nil {
			dataType := codec.Name(out.data)
			if err := s.setCloudEvent(&record, e, out.data, countByType[dataType]); err != nil {
				return nil, fmt.Errorf("encode a %s: %w", dataType, err)
			}

			countByType[dataType]++
		}

		records = append(records, record)
	}

	return records, nil
}

// checkTimestamp returns an error for a timestamp that would be published as another time. Kafka has no negative
// timestamps, and the client converts a time to nanoseconds, which overflow in 2262.
func checkTimestamp(timestamp time.Time) error {
	const firstYear, lastYear = 1970, 2261
	if year := timestamp.UTC().Year(); timestamp.IsZero() || (year >= firstYear && year <= lastYear) {
		return nil
	}

	return fmt.Errorf("%w: the Timestamp of a record must be in the years %d to %d; put other times into its value",
		event.ErrInvalid, firstYear, lastYear)
}

// callHandlers returns the outputs of the handlers for the event's type.
func (s Spec) callHandlers(e *event.Recorded) ([]output, error) {
	body, ok := e.Body.(proto.Message)
	if !ok {
		return nil, nil
	}

	var all []output
	eventType := codec.Name(body)
	for _, handler := range s.On {
		if handler.event != eventType {
			continue
		}

		outputs, err := handler.call(e)
		if usercode.ResultOf(err) == usercode.Skipped {
			continue
		}
		if err != nil {
			return nil, err
		}

		all = append(all, outputs...)
	}

	return all, nil
}

// setCloudEvent makes the record a CloudEvent in the binary mode of the Kafka binding. index is the number of earlier
// records of the event with the same type of data.
func (s Spec) setCloudEvent(record *Record, e *event.Recorded, data proto.Message, index int) (err error) {
	if violations := codec.Validate(data); len(violations) > 0 {
		return fmt.Errorf("%w: it violates the rules of its schema: %s %s",
			event.ErrInvalid, violations[0].Field, violations[0].Message)
	}

	if s.encoding() == Protobuf {
		record.Value, err = codec.Marshal(data) // never nil, which would be a tombstone
	} else {
		record.Value, err = codec.JSON(data)
	}
	if err != nil {
		return err
	}

	dataType := codec.Name(data)
	record.Headers["ce_specversion"] = "1.0"
	record.Headers["ce_source"] = cmp.Or(s.Source, "/"+s.Name)
	record.Headers["ce_id"] = cloudEventID(&e.Envelope, dataType, index)
	record.Headers["ce_time"] = e.Time.UTC().Format(time.RFC3339Nano)
	record.Headers[headerType] = dataType
	record.Headers[headerContentType] = string(s.encoding())
	if e.Tenant != "" {
		record.Headers["ce_tenant"] = e.Tenant
	}

	return nil
}

func (s Spec) encoding() Encoding { return cmp.Or(s.Encoding, JSON) }

// cloudEventID returns the ce_id of a record. It depends only on values that a restore preserves.
//
// It contains the recorded time, because a restored system can give the version of a lost event to a new event. The
// stream is hashed, because its ID is not public unless the handler publishes it.
func cloudEventID(e *event.Envelope, dataType string, index int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%s\x00%s\x00%d\x00%s\x00%d",
		e.Tenant, e.Aggregate, e.Stream, e.Version, dataType, index))
	const hashBytes = 12
	return fmt.Sprintf("%s-%x", e.RecordedTime.UTC().Format("20060102T150405.000000Z"), sum[:hashBytes])
}

// kafkaRecords returns a function like Records, for the engine.
func (s Spec) kafkaRecords(framings framings) reactors.RecordsFunc {
	return func(e *event.Recorded) ([]*kgo.Record, error) {
		records, err := s.records(e, framings)
		return toKafka(records), err
	}
}

func toKafka(records []Record) []*kgo.Record {
	converted := make([]*kgo.Record, len(records))
	for i, record := range records {
		converted[i] = &kgo.Record{Key: record.Key, Value: record.Value, Timestamp: record.Timestamp}
		for _, name := range slices.Sorted(maps.Keys(record.Headers)) {
			header := kgo.RecordHeader{Key: name, Value: []byte(record.Headers[name])}
			converted[i].Headers = append(converted[i].Headers, header)
		}
	}

	return converted
}
