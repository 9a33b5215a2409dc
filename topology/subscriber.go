package topology

import "encoding/json"

// SubscriberState is the metadata with which a subscriber commits an offset (FORMAT.md). A subscriber's
// progress is in PostgreSQL. This summary in Kafka shows whether PostgreSQL has lost some of that progress, and whether
// the subscriber can continue without it.
type SubscriberState struct {
	// Checkpoint is the stored checkpoint. The committed offset can be higher, because unwanted events store nothing.
	Checkpoint int64 `json:"checkpoint"`
	// DeadLetters counts the stored dead letters and waiting events. If there are any, FirstDeadLetter is their lowest
	// offset.
	DeadLetters     int   `json:"deadLetters,omitempty"`
	FirstDeadLetter int64 `json:"firstDeadLetter,omitempty"`
	// Copied means that a mirror has written the events before Checkpoint, so that it is unknown which of them the
	// subscriber has handled.
	Copied bool `json:"copied,omitempty"`
	// Seek is the last seek in the partition.
	Seek Seek `json:"seek,omitzero"`
}

// offsetMetadata is the JSON of an offset's metadata.
type offsetMetadata struct {
	Subscriber *SubscriberState `json:"subscriber"`
}

// Metadata returns the state as the metadata of an offset.
func (s SubscriberState) Metadata() string {
	text, _ := json.Marshal(offsetMetadata{Subscriber: &s}) // numbers and a boolean cannot fail
	return string(text)
}

// AddDeadLetter counts the dead letter with an offset.
func (s *SubscriberState) AddDeadLetter(offset int64) {
	if s.DeadLetters == 0 || offset < s.FirstDeadLetter {
		s.FirstDeadLetter = offset
	}

	s.DeadLetters++
}

// ParseSubscriberState reverses SubscriberState.Metadata. ok is false for the metadata of any other consumer.
func ParseSubscriberState(metadata string) (_ SubscriberState, ok bool) {
	var parsed offsetMetadata
	if json.Unmarshal([]byte(metadata), &parsed) != nil || parsed.Subscriber == nil {
		return SubscriberState{}, false
	}

	return *parsed.Subscriber, true
}
