//go:build integration || full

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
// The topics are not read at the same instant, so an outcome and its events can disagree while commands are decided.
func readDecisions(ctx context.Context, target harness.Target) ([]decision, error) {
	log, err := validate.ReadLogOf(ctx, target, logs...)
	if err != nil {
		return nil, err
	}

	accepted, err := groupEvents(log.Events)
	if err != nil {
		return nil, err
	}

	decisions := map[position]decision{}
	for _, r := range log.Outcomes {
		var outcome cqrsflowv1.Outcome
		at, d, err := parseDecision(r)
		if err := errors.Join(err, proto.Unmarshal(r.Value, &outcome)); err != nil {
			return nil, fmt.Errorf("outcome %v: %w", &r, err)
		}

		if _, exists := decisions[at]; exists {
			return nil, fmt.Errorf("the command %v has two outcomes", at)
		}

		d.code = codeOf(&outcome)
		d.replayed = outcome.Replayed
		d.events = accepted[at].events
		if !d.replayed && len(d.events) != len(outcome.Events) {
			return nil, fmt.Errorf("the command %v has the events %v, but its outcome is {%v}", at, d.events, &outcome)
		}

		decisions[at] = d
		delete(accepted, at)
	}

	for at, d := range accepted {
		return nil, fmt.Errorf("the command %v has the events %v, but no outcome", at, d.events)
	}

	return inOrder(decisions), nil
}

// readEvents returns only the decisions that have events. It needs no outcomes, which a restored system lacks.
func readEvents(ctx context.Context, target harness.Target) ([]decision, error) {
	log, err := validate.ReadLogOf(ctx, target, logs...)
	if err != nil {
		return nil, err
	}

	accepted, err := groupEvents(log.Events)
	return inOrder(accepted), err
}

// groupEvents groups events by their command. It requires that the events are in the order of their commands.
func groupEvents(records []validate.Record) (map[position]decision, error) {
	decisions := map[position]decision{}
	latest := map[position]int64{} // the offset of the latest command, by partition
	for _, r := range records {
		at, d, decisionErr := parseDecision(r)
		e, eventErr := parseEvent(r)
		if err := errors.Join(decisionErr, eventErr); err != nil {
			return nil, fmt.Errorf("event %v: %w", &r, err)
		}

		partition := position{log: at.log, partition: at.partition}
		if at.offset < latest[partition] {
			return nil, fmt.Errorf("the event %v follows an event of a later command", e)
		}

		latest[partition] = at.offset
		d.events = append(decisions[at].events, e)
		decisions[at] = d
	}

	return decisions, nil
}

func inOrder(decisions map[position]decision) (ordered []decision) {
	for _, at := range slices.SortedFunc(maps.Keys(decisions), position.compare) {
		ordered = append(ordered, decisions[at])
	}

	return ordered
}

// parseDecision reads the headers that events and outcomes have in common.
func parseDecision(r validate.Record) (position, decision, error) {
	offset, offsetErr := r.Number("ce_commandoffset")
	recordedTime, timeErr := time.Parse(time.RFC3339Nano, r.Headers["ce_recordedtime"])
	d := decision{log: r.Aggregate, commandID: r.Headers["ce_causationid"], time: recordedTime}
	return position{r.Aggregate, r.Partition, offset}, d, errors.Join(offsetErr, timeErr)
}

func codeOf(outcome *cqrsflowv1.Outcome) string {
	if outcome.Kind == cqrsflowv1.Outcome_KIND_DENIED {
		return denied
	}

	return outcome.Code
}

func parseEvent(r validate.Record) (recorded, error) {
	if bytes.Contains(r.Value, []byte(namePrefix)) {
		return recorded{}, errors.New("a name is not encrypted")
	}

	messageType, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(r.Headers["ce_type"]))
	if err != nil {
		return recorded{}, err
	}

	// The encrypted personal fields are an unknown field.
	body := messageType.New().Interface()
	bodyErr := proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(r.Value, body)
	version, versionErr := r.Number("ce_streamversion")

	return recorded{
		change:   change{streamOf(r), body},
		version:  version,
		time:     r.Headers["ce_time"],
		origin:   r.Headers["cqrs-origin"],
		metadata: r.Headers["cqrs-metadata"],
	}, errors.Join(bodyErr, versionErr)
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
