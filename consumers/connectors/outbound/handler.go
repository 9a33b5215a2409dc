package outbound

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/serde"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// Handler turns events of one type into records. Create it with [On], [Registered], [Tombstone] or [Raw].
type Handler struct {
	kind handlerKind
	// event is the name of the event type.
	event string
	// data is a nil message of the type that an On handler returns.
	data proto.Message
	// subject and format are the arguments of Registered.
	subject string
	format  serde.Format
	// call is nil if the application has passed no function.
	call func(*event.Recorded) ([]output, error)
}

// handlerKind is the function that has created a Handler.
type handlerKind int

const (
	cloudEventHandler handlerKind = iota
	tombstoneHandler
	rawHandler
	registeredHandler
)

// output is a record as a handler returns it. If data is not nil, the record becomes a CloudEvent with that data.
type output struct {
	Record
	data proto.Message
	// subject is set if the value still needs the framing for that subject of the schema registry.
	subject string
}

// Record is a record of an outbound topic.
type Record struct {
	// Key determines the partition, as with the default partitioner of Kafka's Java client. If Key is nil, the records
	// of one stream go to the same partition. A compacted topic rejects records without a key.
	Key []byte
	// Value is nil in a tombstone.
	Value []byte
	// Headers are written in the order of their names.
	Headers map[string]string
	// Timestamp is the record's timestamp, from which Kafka counts its retention. If it is zero, the time of publishing
	// is used. A time outside the years 1970 to 2261 dead-letters the event.
	Timestamp time.Time
}

// On returns a Handler that publishes a CloudEvent for every event with a body of type E. E must be the current type of
// the event, because old types are upcast.
//
// The function publish returns the record's key and the CloudEvent's data. If the data is nil, nothing is published. If
// the key is empty, the record has no key. Data that violates the rules of its schema dead-letters the event.
//
// Stream IDs are unique only within a tenant. So if the application has tenants, put e.Tenant into the key.
func On[E, D proto.Message](publish func(e *event.Recorded, body E) (key string, data D)) Handler {
	var none D
	handler := Handler{kind: cloudEventHandler, event: codec.NameOf[E](), data: none}
	if publish == nil {
		return handler // reported when the application starts
	}

	handler.call = func(e *event.Recorded) ([]output, error) {
		key, data := publish(e, e.Body.(E))
		if !data.ProtoReflect().IsValid() { // a nil pointer
			return nil, nil
		}

		out := output{data: data}
		if key != "" {
			out.Key = []byte(key)
		}

		return []output{out}, nil
	}
	return handler
}

// Tombstone returns a Handler that publishes a record without a value for every event with a body of type E. In a
// compacted topic, such a record deletes the earlier records with its key. If the function returns an empty key,
// nothing is published.
func Tombstone[E proto.Message](keyOf func(e *event.Recorded, body E) (key string)) Handler {
	handler := Handler{kind: tombstoneHandler, event: codec.NameOf[E]()}
	if keyOf == nil {
		return handler
	}

	handler.call = func(e *event.Recorded) ([]output, error) {
		key := keyOf(e, e.Body.(E))
		if key == "" {
			return nil, nil
		}

		return []output{{Record: Record{Key: []byte(key)}}}, nil
	}
	return handler
}

// Raw returns a Handler that publishes any number of records for every event with a body of type E. Use it if the
// consumers prescribe another format, such as CSV. The records are published as they are, except that they get the
// event's traceparent header unless they have one. They must not be modified after the function has returned.
//
// If the function returns an error, none of the event's records is published, and the event is dead-lettered. After
// [consumers.Later] or [event.ErrUnavailable], the outbound topic waits instead, and calls the function again.
// [consumers.ErrSkip] omits only the records of this handler.
func Raw[E proto.Message](publish func(e *event.Recorded, body E) ([]Record, error)) Handler {
	handler := Handler{kind: rawHandler, event: codec.NameOf[E]()}
	if publish == nil {
		return handler
	}

	handler.call = func(e *event.Recorded) ([]output, error) {
		records, err := publish(e, e.Body.(E))
		outputs := make([]output, len(records))
		for i, record := range records {
			outputs[i].Record = record
		}

		return outputs, err
	}
	return handler
}
