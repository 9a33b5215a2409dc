package personaldata

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/topology"
)

// eventsPerPage is the number of events that an export reads and decrypts at once.
const eventsPerPage = 1000

// SubjectData is the result of [Export]. Encode it with encoding/json.
type SubjectData struct {
	// Tenant is empty for the streams that belong to no tenant.
	Tenant     string    `json:"tenant,omitempty"`
	Subject    string    `json:"subject"`
	ExportedAt time.Time `json:"exportedAt"`
	// Streams is empty if the subject has no data, or if all of it has been erased.
	Streams []ExportedStream `json:"streams" nullable:"false"`
}

// ExportedStream contains the data of a subject in one stream.
type ExportedStream struct {
	Aggregate string `json:"aggregate"`
	// ID is empty if the stream is itself another subject, whose ID the export must not reveal.
	ID event.StreamID `json:"id,omitempty"`
	// State contains the subject's personal fields in the current state. It is nil if none is set.
	State json.RawMessage `json:"state,omitempty"`
	// Events are the events with personal fields of the subject, oldest first. If the stream is the subject itself,
	// they also include the events that have no personal fields in their schema.
	Events []ExportedEvent `json:"events" nullable:"false"`
}

// ExportedEvent contains the data of a subject in one event.
type ExportedEvent struct {
	// Type is the name of the event's message, such as "hotel.v1.Booked".
	Type    string        `json:"type"`
	Version event.Version `json:"version"`
	// Time is when the event happened. RecordedTime is when it was appended.
	Time         time.Time `json:"time"`
	RecordedTime time.Time `json:"recordedTime"`
	// Data contains the subject's personal fields. It also contains the unmarked fields of each message whose personal
	// fields all belong to the subject.
	Data json.RawMessage `json:"data"`
}

// Export returns the personal data of a subject in all streams of the tenant in ctx (GDPR, Articles 15 and 20). Without
// a tenant, it reads the streams that belong to no tenant. The result contains neither the personal fields of other
// subjects, nor the fields with their IDs. It also lacks the fields of events whose keys an operator has declared lost.
//
// The result includes all commands that were accepted before the call. If the read models do not catch up in time, the
// error wraps [query.ErrBehind]. If a key is missing, it wraps [event.ErrUnavailable]. The principal in ctx needs the
// permission "personal_data.export". The aggregates, the wait and the other errors are those of [Erase].
func Export(ctx context.Context, app *cqrsflow.App, subject string, aggregates ...string) (SubjectData, error) {
	s, ctx, err := enter(ctx, app)
	if err != nil {
		return SubjectData{}, wire.OneCategory(err)
	}

	target, err := s.subjectTarget(ctx, subject, aggregates)
	if err != nil {
		return SubjectData{}, err
	}

	data, err := s.export(ctx, target, waitFor(ctx))
	return data, wire.OneCategory(err)
}

// export checks the caller's permission, and returns the data of a subject. wait limits the time that it waits for the
// read models.
func (s service) export(ctx context.Context, target erasure.Target, wait time.Duration) (SubjectData, error) {
	if err := s.authorize(ctx, personal.ExportAction, target); err != nil {
		return SubjectData{}, err
	}

	log := s.auditLog(ctx, target)

	var data SubjectData
	err := onOneDatabase(ctx, s.store().Identify, func() (err error) {
		data, err = s.collect(ctx, target, wait)
		return err
	})
	if err != nil {
		log.Warn("an export of personal data has failed", "error", err)
		return SubjectData{}, err
	}

	log.Info("exported personal data", "streams", len(data.Streams))
	return data, nil
}

// collect implements export, but checks no permission.
func (s service) collect(ctx context.Context, target erasure.Target, wait time.Duration) (SubjectData, error) {
	if err := s.awaitExportable(ctx, wait); err != nil {
		return SubjectData{}, err
	}

	streams, err := s.streamsOf(ctx, target)
	if err != nil {
		return SubjectData{}, err
	}

	data := SubjectData{
		Tenant:     target.Tenant,
		Subject:    target.Subject,
		ExportedAt: s.Now().UTC(),
		Streams:    []ExportedStream{},
	}
	history := readstore.NewHistory(s.Consumers.Store.Pool(), s.Vault, s.Program.Types...)
	for _, stream := range streams {
		if len(stream.Keys) == 0 && stream.Unencrypted == 0 && stream.MissingKeys == 0 {
			continue
		}

		exported, err := s.exportStream(principal.WithTenant(ctx, target.Tenant), history, target.Subject, stream)
		if err != nil {
			return SubjectData{}, fmt.Errorf("export %s: %w", nameOf(stream), err)
		}

		if exported.State != nil || len(exported.Events) > 0 {
			data.Streams = append(data.Streams, exported)
		}
	}

	return data, nil
}

// awaitExportable waits until the read models of an export have caught up with the log.
func (s service) awaitExportable(ctx context.Context, wait time.Duration) error {
	waitCtx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	if err := s.awaitTransactions(waitCtx); err != nil {
		return err
	}

	behind := erasure.Name
	current, err := s.awaitIndex(waitCtx)
	if current {
		behind = readstore.HistoryModel.Name
		current, err = s.awaitProjection(waitCtx, behind)
	}

	if current || err != nil {
		return err
	}

	return fmt.Errorf("%w: the read model %s has not caught up with the log; check the role project",
		query.ErrBehind, behind)
}

// awaitTransactions waits until the Kafka transactions that are open now have ended. The outcome of a command can be
// visible before its events, so the export could otherwise miss a command whose sender already has the response.
func (s service) awaitTransactions(ctx context.Context) error {
	var topics []string
	for _, log := range s.Program.Logs {
		if log.Personal {
			topics = append(topics, topology.TopicsOf(s.Settings.General.Prefix, log.Name).Events)
		}
	}

	admin := s.Consumers.Kafka
	written, err := admin.ListEndOffsets(ctx, topics...)
	if err := cmp.Or(err, written.Error()); err != nil {
		return fmt.Errorf("%w: find the ends of the events topics: %w", event.ErrUnavailable, err)
	}

	ended, err := pollUntil(ctx, func() (bool, error) {
		committed, err := admin.ListCommittedOffsets(ctx, topics...)
		reached := true
		written.Each(func(end kadm.ListedOffset) {
			stable, found := committed.Lookup(end.Topic, end.Partition)
			reached = reached && found && stable.Offset >= end.Offset
		})
		return reached, err
	})
	if ended {
		return nil
	}

	return fmt.Errorf("%w: wait for open Kafka transactions: %w", event.ErrUnavailable, cmp.Or(err, ctx.Err()))
}

// exportStream returns the data of a subject in a stream of the tenant in ctx.
func (s service) exportStream(
	ctx context.Context,
	history *readstore.History,
	subject string,
	stream erasure.Stream,
) (ExportedStream, error) {
	typ, known := s.Program.Lookup(stream.Aggregate)
	if !known || !typ.Personal {
		return ExportedStream{}, fmt.Errorf("%w: its aggregate type has no personal fields in this release; mark them "+
			"again", event.ErrConfig)
	}

	stale, err := history.IsDeadLettered(ctx, readstore.HistoryModel.Name, typ.Name, stream.ID)
	if err != nil {
		return ExportedStream{}, err
	}
	if stale {
		return ExportedStream{}, fmt.Errorf("%w: the history has dead-lettered the stream", event.ErrCorrupt)
	}

	snapshot, err := history.State(ctx, typ.Name, stream.ID, readstore.At{})
	if errors.Is(err, readstore.ErrDeleted) && stream.HasData() {
		// The stream was deleted before its fields were marked, or was imported without the erasure.
		return ExportedStream{}, fmt.Errorf("%w: the stream is deleted, but its personal data is not erased yet: "+
			"erase the stream, and export again", event.ErrUnavailable)
	}
	if err != nil {
		return ExportedStream{}, ignoreNotFound(err) // an aborted transaction can leave keys without a stream
	}

	idIsASubject := streamIsSubject(typ)
	ownStream := idIsASubject && string(stream.ID) == subject
	exported := ExportedStream{Aggregate: typ.Name}
	if ownStream || !idIsASubject {
		exported.ID = stream.ID
	}

	filter := subjectFilter{Subject: subject, Stream: string(stream.ID)}
	if state := filter.Of(snapshot.State.(proto.Message)); state != nil {
		if exported.State, err = protojson.Marshal(state); err != nil {
			return ExportedStream{}, err
		}
	}

	filter.Unmarked = true
	filter.OwnStream = ownStream
	exported.Events, err = exportEvents(ctx, history, typ, filter)
	return exported, err
}

func ignoreNotFound(err error) error {
	if errors.Is(err, event.ErrNotFound) {
		return nil
	}

	return err
}

// streamIsSubject reports whether an aggregate type has a personal field whose subject is the stream.
func streamIsSubject(typ *aggregates.Type) bool {
	messages := []protoreflect.MessageDescriptor{typ.Initial().(proto.Message).ProtoReflect().Descriptor()}
	for _, name := range typ.Events {
		messages = append(messages, typ.Messages[name].Descriptor())
	}

	namesNoSubject := func(mark personal.Mark) bool { return mark.Subject == nil }
	for _, message := range messages {
		for _, field := range personal.Fields(message) {
			if slices.ContainsFunc(personal.MarksOf(field.ContainingMessage()).Fields, namesNoSubject) {
				return true
			}
		}
	}

	return false
}

// exportEvents returns the events of a stream that a filter selects.
func exportEvents(
	ctx context.Context,
	history *readstore.History,
	typ *aggregates.Type,
	filter subjectFilter,
) ([]ExportedEvent, error) {
	exported := []ExportedEvent{}
	for after := event.Version(0); ; {
		events, more, err := history.Events(ctx, typ.Name, event.StreamID(filter.Stream), after, eventsPerPage)
		if err != nil {
			return nil, err
		}

		for i := range events {
			after = events[i].Version
			if exported, err = appendEvent(exported, typ, &events[i], filter); err != nil {
				return nil, fmt.Errorf("event %d: %w", after, err)
			}
		}

		if !more {
			return exported, nil
		}
	}
}

// appendEvent appends an event to a list if a filter selects it.
func appendEvent(
	list []ExportedEvent,
	typ *aggregates.Type,
	e *readstore.Event,
	filter subjectFilter,
) ([]ExportedEvent, error) {
	if e.Err != nil {
		return nil, e.Err
	}
	if e.Type == personal.ForgottenType { // The event may name other subjects.
		return list, nil
	}

	bodies, err := erasure.Bodies(typ, &e.Envelope)
	if err != nil {
		return nil, err
	}

	selected := filter.OfEvent(bodies)
	if selected == nil {
		return list, nil
	}

	data, err := protojson.Marshal(selected)
	return append(list, ExportedEvent{
		Type:         codec.Name(selected),
		Version:      e.Version,
		Time:         e.Time,
		RecordedTime: e.RecordedTime,
		Data:         data,
	}), err
}
