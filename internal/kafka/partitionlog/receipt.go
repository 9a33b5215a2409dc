package partitionlog

import (
	"encoding/json"
	"slices"
)

// Receipt lists the records that a transaction has written for the records of one input partition. It is the metadata
// of the offset that the transaction commits there, so that the partition's next owner can check these records
// (docs/format/records.md). The zero value lists no record.
type Receipt struct {
	Producer Producer       `json:"producer"`
	Topics   []ReceiptTopic `json:"wrote"`
}

// ReceiptTopic lists the records in one topic.
type ReceiptTopic struct {
	Name string `json:"topic"`
	// ID is the result of Checker.TopicID.
	ID     string  `json:"id"`
	Ranges []Range `json:"ranges"`
}

// Range is a partition, the first offset of a range, and its number of offsets. It is an array because Kafka limits the
// size of metadata. A range can also contain records of other producers.
type Range [3]int64

func (r Range) spanIn(topic string) Span {
	partition := int32(r[0])
	first := r[1]
	count := r[2]
	return Span{Topic: topic, Partition: partition, From: first, To: first + count}
}

// ParseReceipt reverses Receipt.Metadata. For any other metadata, it returns the zero value.
func ParseReceipt(metadata string) Receipt {
	var receipt Receipt
	if json.Unmarshal([]byte(metadata), &receipt) != nil {
		return Receipt{}
	}

	return receipt
}

// Metadata returns the receipt as the metadata of an offset.
func (r Receipt) Metadata() string {
	text, _ := json.Marshal(r) // numbers and strings cannot fail
	return string(text)
}

// Add adds a span of the topic with an ID.
func (r *Receipt) Add(span Span, topicID string) {
	i := slices.IndexFunc(r.Topics, func(t ReceiptTopic) bool { return t.Name == span.Topic })
	if i < 0 {
		i = len(r.Topics)
		r.Topics = append(r.Topics, ReceiptTopic{Name: span.Topic, ID: topicID})
	}

	r.Topics[i].Ranges = append(r.Topics[i].Ranges, Range{int64(span.Partition), span.From, span.To - span.From})
}

// Written is a span of a receipt. A transaction ends for all its records in a partition at once, so the span has the
// status of its last record.
type Written struct {
	Span
	Last Ref
}

// Spans returns all spans. Those of one partition are in the order of their offsets.
func (r Receipt) Spans() (all []Written) {
	for _, topic := range r.Topics {
		for _, numbers := range topic.Ranges {
			span := numbers.spanIn(topic.Name)
			all = append(all, Written{Span: span, Last: Ref{
				Topic:     topic.Name,
				TopicID:   topic.ID,
				Partition: span.Partition,
				Offset:    span.To - 1,
				Producer:  r.Producer,
			}})
		}
	}

	return all
}

// Without returns a copy of the receipt without the spans for which omit returns true.
func (r Receipt) Without(omit func(Span) bool) Receipt {
	rest := Receipt{Producer: r.Producer}
	for _, written := range r.Spans() {
		if !omit(written.Span) {
			rest.Add(written.Span, written.Last.TopicID)
		}
	}

	return rest
}
