package random_test

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
)

// eventLog has the events of each stream, in the order of their versions. The names in them are empty, because they
// are encrypted.
type eventLog map[stream][]proto.Message

// parseLog reads the records of events topics as docs/format/records.md describes them.
func parseLog(records []validate.Record) (eventLog, error) {
	log := eventLog{}
	for _, record := range records {
		s := streamOf(record)
		if got, want := record.Headers["ce_streamversion"], fmt.Sprint(len(log[s])+1); got != want {
			return nil, lawEffects.violated("%v has the version %s, want %s", s, got, want)
		}

		messageType, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(record.Headers["ce_type"]))
		if err != nil {
			return nil, fmt.Errorf("%v: %w", &record, err)
		}

		// The encrypted fields are an unknown field.
		event := messageType.New().Interface()
		if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(record.Value, event); err != nil {
			return nil, fmt.Errorf("%v: %w", &record, err)
		}

		log[s] = append(log[s], event)
	}

	return log, nil
}

func streamOf(record validate.Record) stream {
	if aggregate, id, inBoundary := strings.Cut(record.Headers["ce_subject"], "/"); inBoundary {
		return stream{record.Key, aggregate, id}
	}

	tenant, id, _ := strings.Cut(record.Key, "/")
	return stream{tenant, "payout", id}
}
