package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// No comparison reveals a broken handler for erasures, because a replay never sees erased data. So for each event type
// with personal fields, a batch is also applied with invented values, followed by their erasure, and rolled back.

// standInMark begins each invented text.
const standInMark = "StandIn7f3a9c"

// maxErasureAttempts limits the batches that are tried for an event type, because a projection can fail at a stand-in.
const maxErasureAttempts = 3

// erasureTest finds the columns that keep personal data after an erasure. It is safe for concurrent use.
type erasureTest struct {
	mu sync.Mutex
	// attempts counts the attempts for each event type. A success counts as all of them.
	attempts map[string]int
	leaks    []string
}

func (t *erasureTest) leakingColumns() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Compact(slices.Sorted(slices.Values(t.leaks)))
}

// try tests a batch if it has a new event type with personal fields. It changes no table.
func (t *erasureTest) try(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel, batch readmodel.Batch) error {
	types := t.beginAttempt(batch.Events)
	if len(types) == 0 {
		return nil
	}

	savepoint, err := tx.Begin(ctx)
	if err != nil {
		return err
	}

	batch.Events = withStandIns(batch.Events, hasPersonalFields)
	batch.Events = append(batch.Events, erasuresOf(batch.Events)...)
	// A failure keeps no data, because an erasure that is a dead letter does not complete.
	if usercode.Catch(func() error { return model.Apply(ctx, savepoint, &batch) }) != nil {
		return savepoint.Rollback(ctx)
	}

	leaks, err := findStandIns(ctx, savepoint, model)
	if err != nil {
		return err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaks = append(t.leaks, leaks...)
	for _, name := range types {
		t.attempts[name] = maxErasureAttempts
	}

	return savepoint.Rollback(ctx)
}

// beginAttempt returns the types of the events that still need a test.
func (t *erasureTest) beginAttempt(events []event.Recorded) (types []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.attempts == nil {
		t.attempts = map[string]int{}
	}

	for i := range events {
		name := events[i].Type
		if t.attempts[name] < maxErasureAttempts && !slices.Contains(types, name) && hasPersonalFields(&events[i]) {
			t.attempts[name]++
			types = append(types, name)
		}
	}

	return types
}

func hasPersonalFields(e *event.Recorded) bool {
	message, isDecoded := e.Body.(proto.Message)
	return isDecoded && personal.MarksOf(message.ProtoReflect().Descriptor()) != nil
}

// findStandIns returns the columns that contain an invented text, in any letter case.
func findStandIns(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel) (found []string, err error) {
	var schema string
	if err := tx.QueryRow(ctx, `SELECT current_schema()`).Scan(&schema); err != nil {
		return nil, err
	}

	tables, err := listAllTables(ctx, tx, schema, model)
	if err != nil {
		return nil, err
	}

	for _, t := range tables {
		sql := `SELECT DISTINCT key FROM ` + t.from + ` source, jsonb_each_text(to_jsonb(source.*))
			WHERE strpos(lower(source.*::text), $1) > 0 AND strpos(lower(value), $1) > 0`
		rows, _ := tx.Query(ctx, sql, pgx.QueryExecModeExec, strings.ToLower(standInMark))
		columns, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			return nil, err
		}

		for _, name := range columns {
			found = append(found, t.name+"."+name)
		}
	}

	return found, nil
}

// erasuresOf returns the events that erase each subject of the events, and then all subjects of their streams.
func erasuresOf(events []event.Recorded) (erasures []event.Recorded) {
	subjects := map[event.Address]map[string]bool{}
	last := map[event.Address]*event.Recorded{}
	for i := range events {
		e := &events[i]
		last[e.Address()] = e
		if !hasPersonalFields(e) {
			continue
		}

		if subjects[e.Address()] == nil {
			subjects[e.Address()] = map[string]bool{}
		}

		personal.Each(e.Body.(proto.Message), func(parent protoreflect.Message, mark personal.Mark) {
			subjects[e.Address()][mark.SubjectIn(parent)] = true
		})
	}

	for address, names := range subjects {
		var bodies []*cqrsflowv1.Forgotten
		for _, subject := range slices.Sorted(maps.Keys(names)) {
			bodies = append(bodies, personal.ForStream(&cqrsflowv1.Forgotten{Subject: subject}, address.Stream))
		}

		for i, body := range append(bodies, &cqrsflowv1.Forgotten{AllSubjects: true}) {
			erasure := *last[address]
			erasure.Type, erasure.Body = personal.ForgottenType, body
			erasure.Version += event.Version(i + 1)
			erasure.Data, _ = proto.Marshal(body) // The subjects were valid texts in other messages.
			erasures = append(erasures, erasure)
		}
	}

	return erasures
}

// withStandIns returns a copy of the events in which the selected ones have invented values in their personal fields.
func withStandIns(events []event.Recorded, isSelected func(*event.Recorded) bool) []event.Recorded {
	events = slices.Clone(events)
	for i := range events {
		e := &events[i]
		if message, isDecoded := e.Body.(proto.Message); isDecoded && isSelected(e) {
			invented := proto.Clone(message)
			setStandIns(invented.ProtoReflect(), fmt.Sprint(e.Partition, "-", e.Offset))
			e.Body, e.Erased = invented, false
		}
	}

	return events
}

// setStandIns replaces the personal fields of a message. unique keeps the texts from violating a unique index.
func setStandIns(message protoreflect.Message, unique string) {
	fields := message.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch {
		case personal.Is(field):
			const depth = 3 // A type can contain itself.
			invent(message, field, unique, depth)
		case field.Message() == nil, field.IsMap(), !message.Has(field):
		case field.IsList():
			elements := message.Get(field).List()
			for j := range elements.Len() {
				setStandIns(elements.Get(j).Message(), fmt.Sprint(unique, "-", j))
			}
		default:
			setStandIns(message.Get(field).Message(), unique)
		}
	}
}

// invent gives a field a value that is not empty. Most code for personal texts can parse an e-mail address.
func invent(message protoreflect.Message, field protoreflect.FieldDescriptor, unique string, depth int) {
	oneof := field.ContainingOneof()
	isOtherChoice := oneof != nil && message.WhichOneof(oneof) != nil && !message.Has(field)
	text := protoreflect.ValueOfString(fmt.Sprintf("%s.%d.%s@example.com", standInMark, field.Number(), unique))
	switch {
	case isOtherChoice, field.IsMap(), depth == 0:
	case field.IsList():
		if field.Kind() == protoreflect.StringKind {
			message.Mutable(field).List().Append(text)
		}
	case field.Kind() == protoreflect.StringKind:
		message.Set(field, text)
	case field.Message() != nil:
		nested := message.Mutable(field).Message()
		for i := range field.Message().Fields().Len() {
			invent(nested, field.Message().Fields().Get(i), unique, depth-1)
		}
	case !message.Has(field):
		message.Set(field, notZero(field))
	}
}

// notZero returns a value for a field that is neither a text nor a message.
func notZero(field protoreflect.FieldDescriptor) protoreflect.Value {
	switch field.Default().Interface().(type) {
	case bool:
		return protoreflect.ValueOfBool(true)
	case int32:
		return protoreflect.ValueOfInt32(1)
	case int64:
		return protoreflect.ValueOfInt64(1)
	case uint32:
		return protoreflect.ValueOfUint32(1)
	case uint64:
		return protoreflect.ValueOfUint64(1)
	case float32:
		return protoreflect.ValueOfFloat32(1)
	case float64:
		return protoreflect.ValueOfFloat64(1)
	case protoreflect.EnumNumber:
		values := field.Enum().Values()
		return protoreflect.ValueOfEnum(values.Get(values.Len() - 1).Number())
	default:
		return protoreflect.ValueOfBytes([]byte(standInMark))
	}
}
