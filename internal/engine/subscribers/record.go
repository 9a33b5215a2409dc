package subscribers

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/engine/runner"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
)

// storedRecord is the copy of a waiting event's record, as JSON (docs/format/sql.md). The copy saves a request to Kafka
// for each call. Its personal fields are encrypted as in the log, so an erasure applies to it.
type storedRecord struct {
	Key     []byte         `json:"key"`
	Value   []byte         `json:"value"`
	Headers []storedHeader `json:"headers"`
}

type storedHeader struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

func marshalRecord(rec *kgo.Record) []byte {
	stored := storedRecord{Key: rec.Key, Value: rec.Value}
	for _, header := range rec.Headers {
		stored.Headers = append(stored.Headers, storedHeader(header))
	}

	encoded, _ := json.Marshal(stored) // bytes and strings cannot fail
	return encoded
}

// parseWaiting returns the envelope of a waiting event.
func parseWaiting(p runner.Partition, waiting runner.WaitingEvent) (event.Envelope, error) {
	var stored storedRecord
	if err := json.Unmarshal(waiting.Record, &stored); err != nil {
		return event.Envelope{}, fmt.Errorf("%w: the copy of the event: %w", event.ErrCorrupt, err)
	}

	rec := &kgo.Record{
		Topic:     p.Topic,
		Partition: p.Number,
		Offset:    waiting.Offset,
		Attrs:     kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true}),
		Key:       stored.Key,
		Value:     stored.Value,
	}
	for _, header := range stored.Headers {
		rec.Headers = append(rec.Headers, kgo.RecordHeader(header))
	}

	var envelope event.Envelope
	err := record.ParseEvent(rec, p.Aggregate, nil, &envelope)
	return envelope, err
}
