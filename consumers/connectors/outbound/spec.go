package outbound

import (
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Spec specifies an outbound topic. Name, Topic, BeginAt and On are required.
type Spec struct {
	// Name identifies the outbound topic in the console, in metrics and in backups, such as "billing". It consists of
	// lower-case letters, digits and underscores. The position in the log is stored under this name, so it must not
	// change (see cqrsflow.Removed).
	Name string
	// Topic is the name of the topic in Kafka, such as "public.shipments". It must not be one of cqrsflow's own topics.
	// If Topic changes, or the topic is recreated, publishing continues at the same position, with a warning, so the
	// new topic lacks the earlier records. To publish all events, use `cqrsflow consumer seek` with --to start.
	Topic string
	// BeginAt is where publishing begins in a system in which the outbound topic has never run: consumers.Start
	// or consumers.End.
	BeginAt consumers.InitialPosition
	// On contains the handlers. If several handlers have the same event type, an event causes the records of all of
	// them, in this order.
	//
	// A handler that is added later sees only later events. During a rolling update, the processes of the old release
	// skip these events, so deploy the handler before they occur. The first handler for an aggregate type or a boundary
	// is an exception, because BeginAt applies to it.
	On []Handler

	// Encoding is the encoding of the data of CloudEvents. The default is [JSON].
	Encoding Encoding
	// Source is the header ce_source, a URI reference such as "https://parcels.example". The default is a slash,
	// followed by Name.
	Source string
	// Description describes the topic in the AsyncAPI document, in Markdown. Explain the keys and raw records here.
	Description string
	// Timeout limits the time for the handlers of one event. After that time, the event is dead-lettered. The default
	// is 5 s.
	Timeout time.Duration
	// AcceptErased passes events whose personal fields have been erased to the handlers, with event.Recorded.Erased
	// set. By default, such an event is dead-lettered. This concerns only events that are handled late or again: see
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/personal-data.md.
	AcceptErased bool
}

// Encoding is the encoding of a CloudEvent's data. Its value is the header content-type.
type Encoding string

// The values of Encoding.
const (
	JSON     Encoding = "application/json"     // as in the HTTP API; see schemas.JSON
	Protobuf Encoding = "application/protobuf" // the binary format
)

// validate returns an error that wraps [event.ErrConfig] for the first invalid field. The core checks the name and the
// event types.
func (s Spec) validate() error {
	if err := s.findMistake(); err != nil {
		return fmt.Errorf("%w: outbound topic %q: %w", event.ErrConfig, s.Name, err)
	}

	return nil
}

func (s Spec) findMistake() error {
	_, sourceErr := url.Parse(s.Source)
	switch {
	case foreigntopic.CheckName(s.Topic) != nil:
		return fmt.Errorf("its Topic is %q; use 1 to 249 letters, digits, dots, dashes and underscores", s.Topic)
	case consumerinfo.CheckBeginAt(s.BeginAt) != nil:
		return consumerinfo.CheckBeginAt(s.BeginAt)
	case len(s.On) == 0:
		return errors.New("it publishes nothing: On is empty")
	case s.Encoding != "" && s.Encoding != JSON && s.Encoding != Protobuf:
		return fmt.Errorf("its Encoding is %q; use outbound.JSON or outbound.Protobuf, or outbound.Raw handlers for "+
			"other formats", s.Encoding)
	case sourceErr != nil:
		return fmt.Errorf("its Source is not a URI reference: %w", sourceErr)
	case s.Timeout != 0 && s.Timeout < time.Millisecond:
		return fmt.Errorf("its Timeout is %v; it must be at least 1ms, such as 10 * time.Second, or 0 for the default",
			s.Timeout)
	}

	for i, handler := range s.On {
		if handler.call == nil {
			return fmt.Errorf("handler %d has no function: pass one to outbound.On, Registered, Tombstone or Raw", i+1)
		}
		if handler.kind == cloudEventHandler && handler.data == nil {
			return fmt.Errorf("handler %d returns an interface, whose schema cannot be documented: add one handler "+
				"for each type of message, and return nil from the others", i+1)
		}
	}

	return nil
}
