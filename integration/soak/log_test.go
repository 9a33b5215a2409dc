package soak_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/integration/internal/validate"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// decision is the log's record of one attempt of a command: its outcome and its events.
type decision struct {
	log       string
	commandID string
	// code is empty if the command was accepted.
	code string
	// replayed is true if the outcome only repeats an earlier one.
	replayed bool
	time     time.Time
	events   []recorded
	// eventCount is the number of events that the outcome lists.
	eventCount int
}

// recorded is an event in the log.
type recorded struct {
	change
	version int64
	// time, origin and metadata are the headers ce_time, cqrs-origin and cqrs-metadata.
	time, origin, metadata string
}

func (e recorded) String() string {
	return fmt.Sprintf("%v/%d %s{%v}", e.stream, e.version, proto.MessageName(e.body).Name(), e.body)
}

func (e recorded) equal(other recorded) bool {
	return e.stream == other.stream && e.version == other.version && proto.Equal(e.body, other.body) &&
		e.time == other.time && e.origin == other.origin && e.metadata == other.metadata
}

// withEvents returns the decisions that have appended events.
func withEvents(decisions []decision) []decision {
	return slices.DeleteFunc(slices.Clone(decisions), func(d decision) bool { return len(d.events) == 0 })
}

// position is the place of a command in the log.
type position struct {
	log       string
	partition int32
	offset    int64
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.log, other.log), cmp.Compare(p.partition, other.partition),
		cmp.Compare(p.offset, other.offset))
}

// readDecisions reads the log as docs/format/records.md describes it. The decisions of each partition are in order.
func readDecisions(ctx context.Context, target harness.Target) ([]decision, error) {
	log, err := validate.ReadLogOf(ctx, target, logs...)
	if err != nil {
		return nil, err
	}

	decisions := map[position]*decision{}
	for _, r := range log.Outcomes {
		at, d, err := parseOutcome(r)
		if err != nil {
			return nil, fmt.Errorf("outcome %v: %w", &r, err)
		}
		if decisions[at] != nil {
			return nil, fmt.Errorf("the command %v has two outcomes", at)
		}

		decisions[at] = d
	}

	latest := map[position]int64{} // the offset of the latest command with events, by partition
	for _, r := range log.Events {
		at, e, err := parseEvent(r)
		if err != nil {
			return nil, fmt.Errorf("event %v: %w", &r, err)
		}

		partition := position{log: at.log, partition: at.partition}
		if decisions[at] == nil || at.offset < latest[partition] {
			return nil, fmt.Errorf("the event %v has no outcome, or is not in the order of the commands", e)
		}

		latest[partition] = at.offset
		decisions[at].events = append(decisions[at].events, e)
	}

	var ordered []decision
	for _, at := range slices.SortedFunc(maps.Keys(decisions), position.compare) {
		d := decisions[at]
		if len(d.events) != d.eventCount {
			// The topics are not read at the same instant, so the caller must try again.
			return nil, fmt.Errorf("the command %v has %d events, but its outcome lists %d",
				at, len(d.events), d.eventCount)
		}

		ordered = append(ordered, *d)
	}

	return ordered, nil
}

func positionOf(r validate.Record) (position, error) {
	offset, err := r.Number("ce_commandoffset")
	return position{r.Aggregate, r.Partition, offset}, err
}

func parseOutcome(r validate.Record) (position, *decision, error) {
	var outcome cqrsflowv1.Outcome
	bodyErr := proto.Unmarshal(r.Value, &outcome)
	at, positionErr := positionOf(r)
	recordedTime, timeErr := time.Parse(time.RFC3339Nano, r.Headers["ce_recordedtime"])

	d := &decision{
		log:       r.Aggregate,
		commandID: r.Headers["ce_causationid"],
		code:      outcome.Code,
		replayed:  outcome.Replayed,
		time:      recordedTime,
	}
	if outcome.Kind == cqrsflowv1.Outcome_KIND_DENIED {
		d.code = denied
	}
	if !outcome.Replayed {
		d.eventCount = len(outcome.Events)
	}

	return at, d, errors.Join(bodyErr, positionErr, timeErr)
}

func parseEvent(r validate.Record) (position, recorded, error) {
	if bytes.Contains(r.Value, []byte(namePrefix)) {
		return position{}, recorded{}, errors.New("a name is not encrypted")
	}

	messageType, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(r.Headers["ce_type"]))
	if err != nil {
		return position{}, recorded{}, err
	}

	// The encrypted personal fields are an unknown field.
	body := messageType.New().Interface()
	bodyErr := proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(r.Value, body)
	at, positionErr := positionOf(r)
	version, versionErr := r.Number("ce_streamversion")

	return at, recorded{
		change:   change{streamOf(r), body},
		version:  version,
		time:     r.Headers["ce_time"],
		origin:   r.Headers["cqrs-origin"],
		metadata: r.Headers["cqrs-metadata"],
	}, errors.Join(bodyErr, positionErr, versionErr)
}

func streamOf(r validate.Record) stream {
	if aggregate, id, inBoundary := strings.Cut(r.Headers["ce_subject"], "/"); inBoundary {
		return stream{r.Key, aggregate, id}
	}

	if tenant, id, hasTenant := strings.Cut(r.Key, "/"); hasTenant {
		return stream{tenant, r.Aggregate, id}
	}

	return stream{"", r.Aggregate, r.Key}
}
