package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

// jobContent is what the log has about a job.
type jobContent struct {
	// Content is the job's event or command.
	Content *recordContent `json:"content,omitempty"`
	// Event is the event that has caused a command.
	Event *recordContent `json:"event,omitempty"`
}

// recordContent is the content of an event or a command.
type recordContent struct {
	ID   string          `json:"id,omitempty"`
	Type string          `json:"type,omitempty"`
	Time string          `json:"time,omitempty"`
	Data json.RawMessage `json:"data,omitempty"`
	// Bytes is the raw body if the body cannot be decoded. Problem explains why there is no Data.
	Bytes   []byte `json:"bytes,omitempty"`
	Problem string `json:"problem,omitempty"`

	// label is the ID of an event, with its tenant if it has one.
	label string
	// isIntact is true for an event that has been read, and has no erased or encrypted fields.
	isIntact bool
	// subject identifies an event. It is nil unless the headers of an event have been read.
	subject *jobs.Subject
}

func (c *recordContent) heading() string { return cmp.Or(c.label, c.ID) + " " + c.Type + " " + c.Time }

func (c *recordContent) bodyText() string {
	switch {
	case c.Problem == "":
		return string(c.Data)
	case len(c.Bytes) == 0:
		return c.Problem
	default:
		return fmt.Sprintf("%q: %s", c.Bytes, c.Problem)
	}
}

// jobReader reads the events and commands of jobs from Kafka. A missing or corrupt record is not an
// error. It is reported in the field Problem.
type jobReader struct {
	program *program.Program
	kafka   []kgo.Opt
	prefix  string
	cipher  personal.Cipher
}

// read returns the content of a job whose source is not a foreign topic.
func (r jobReader) read(ctx context.Context, job jobs.Job) (jobContent, error) {
	at := event.Position{Aggregate: job.Log, Partition: job.Partition, Offset: job.Offset}
	switch job.Source {
	case jobs.SourceCommands:
		return r.readCommandAndCause(ctx, job, at)
	case jobs.SourceOutcomes:
		return jobContent{Content: &recordContent{Problem: "the job is the outcome of a command, not an event"}}, nil
	}

	content, err := r.readEvent(ctx, at)
	if content.subject != nil && !isEventOf(job, *content.subject) {
		content = recordContent{Problem: "the log has another event at " + at.String() + ", as after a restore"}
	}

	return jobContent{Content: &content}, err
}

// isEventOf reports whether the event at the position of a job is the job's event.
func isEventOf(job jobs.Job, found jobs.Subject) bool {
	// A read model knows only the stream and the position of its event.
	namesEvent := strings.HasPrefix(job.Input, job.StreamName()+"/")
	return found.Stream == job.Stream && (!namesEvent || found.Input == job.Input)
}

func (r jobReader) readCommandAndCause(ctx context.Context, job jobs.Job, at event.Position) (jobContent, error) {
	command := &recordContent{
		ID:      job.CommandID,
		Type:    job.Type,
		Problem: "not shown, because its event has erased fields or cannot be read",
	}
	if job.Cause.Aggregate == "" {
		return jobContent{Content: command}, nil
	}

	cause, err := r.readEvent(ctx, job.Cause)
	if err != nil {
		return jobContent{}, err
	}

	// A command is not encrypted, and can contain the personal data of its event in any field.
	if cause.isIntact {
		err = r.addCommand(ctx, command, job.Address(), at)
	}

	return jobContent{Content: command, Event: &cause}, err
}

// addCommand completes a command of a stream with the record at a position.
func (r jobReader) addCommand(
	ctx context.Context, shown *recordContent, address event.Address, at event.Position,
) error {
	shown.Problem = "the commands topic no longer has the command"
	rec, err := r.readRecord(ctx, topology.TopicsOf(r.prefix, at.Aggregate).Commands, at)
	if rec == nil {
		return err
	}

	// After a restore, another command has the offset. A malformed header does not hide the rest of the command.
	command, contentType, _ := record.ParseCommand(rec, at.Aggregate, address.Boundary != "", nil)
	if command.ID != shown.ID || command.Address() != address {
		return nil
	}

	if !command.Time.IsZero() {
		shown.Time = command.Time.Format(time.RFC3339Nano)
	}

	aggregate, isKnown := r.program.Lookup(address.Aggregate)
	if !isKnown {
		shown.Problem = "the program has no aggregate type " + address.Aggregate
		return nil
	}

	body, err := aggregate.Codec.DecodeCommand(command.Type, contentType, rec.Value)
	if err == nil {
		shown.Data, err = aggregate.Codec.JSON(body)
	}

	shown.Problem = ""
	if err != nil {
		shown.Bytes = rec.Value
		shown.Problem = err.Error()
	}

	return nil
}

// readEvent returns the event at a position.
func (r jobReader) readEvent(ctx context.Context, at event.Position) (recordContent, error) {
	rec, err := r.readRecord(ctx, topology.TopicsOf(r.prefix, at.Aggregate).Events, at)
	if rec == nil {
		return recordContent{Problem: "the log has no event at " + at.String()}, err
	}

	return r.decodeEvent(ctx, rec, at.Aggregate), nil
}

// decodeEvent returns the content of an event's record, and converts its body to JSON if possible.
func (r jobReader) decodeEvent(ctx context.Context, rec *kgo.Record, logName string) recordContent {
	var envelope event.Envelope
	if err := record.ParseEvent(rec, logName, nil, &envelope); err != nil {
		return recordContent{Problem: err.Error()}
	}

	content := recordContent{
		ID:      envelope.ID(),
		Type:    envelope.Type,
		Time:    envelope.Time.Format(time.RFC3339Nano),
		label:   envelope.ID(),
		subject: new(jobs.SubjectOf(&envelope)),
	}
	if envelope.Tenant != "" { // The ID of an event is unique only within its tenant.
		content.label = envelope.Tenant + "/" + envelope.Aggregate + "/" + envelope.ID()
	}

	erased, err := personal.DecryptFor(ctx, r.cipher, personal.ForState, &envelope)
	if err == nil {
		content.isIntact = !erased[&envelope] && !personal.IsEncrypted(envelope.Data)
		content.Data, err = r.eventJSON(&envelope)
	}

	if err != nil {
		content.Bytes = envelope.Data
		content.Problem = err.Error()
	}

	return content
}

func (r jobReader) eventJSON(envelope *event.Envelope) ([]byte, error) {
	aggregate, isKnown := r.program.Lookup(envelope.Aggregate)
	if !isKnown {
		return nil, fmt.Errorf("%w: the program has no aggregate type %s", event.ErrUnknownType, envelope.Aggregate)
	}

	body, err := aggregate.Codec.DecodeEvent(envelope)
	if err != nil {
		return nil, err
	}

	return aggregate.Codec.JSON(body)
}

// readRecord returns the record with the partition and the offset of a position, or nil if there is none. The topic
// need not exist, because the cause of a command may be forged.
func (r jobReader) readRecord(ctx context.Context, topic string, at event.Position) (*kgo.Record, error) {
	client, err := kafkaclient.New(r.kafka...)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	admin := kadm.NewClient(client)
	ends, err := kafkaclient.Complete(admin.ListEndOffsets(ctx, topic))

	_, hasPartition := ends.Lookup(topic, at.Partition)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || (err == nil && !hasPartition) {
		return nil, nil
	}
	if err != nil {
		err = fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
		return nil, cmdline.WithKafkaHint(err)
	}

	records, err := partitionlog.Existing(ctx, admin, r.kafka, topic, at.Partition, []int64{at.Offset})
	return records[at.Offset], err
}
