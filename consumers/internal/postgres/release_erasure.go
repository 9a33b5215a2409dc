package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// No comparison reveals a broken handler for erasures, because a replay never sees erased data. So for each event type
// with personal fields, a batch is also applied with invented values, followed by their erasure, and rolled back.

// standInMark begins each invented text.
const standInMark = "StandIn7f3a9c"

// erasureTest finds the columns that keep personal data after an erasure. It is safe for concurrent use.
type erasureTest struct {
	mu sync.Mutex
	// tried has the event types that have been tested, and failed those whose batch the projection has rejected.
	tried, failed []string
	leaks         []string
}

// try tests a batch if it has a new event type with personal fields. It changes no table.
func (t *erasureTest) try(ctx context.Context, tx pgx.Tx, model readmodel.ReadModel, batch readmodel.Batch) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := len(t.tried)
	for i, e := range batch.Events {
		if !slices.Contains(t.tried, e.Type) && hasPersonalFields(&batch.Events[i]) {
			t.tried = append(t.tried, e.Type)
		}
	}

	if len(t.tried) == known {
		return nil
	}

	savepoint, err := tx.Begin(ctx)
	if err != nil {
		return err
	}

	batch.Events = withStandIns(batch.Events, hasPersonalFields)
	batch.Events = append(batch.Events, erasuresOf(batch.Events)...)
	if usercode.Catch(func() error { return model.Apply(ctx, savepoint, &batch) }) != nil {
		t.failed = append(t.failed, t.tried[known:]...)
		return savepoint.Rollback(ctx)
	}

	leaks, err := findStandIns(ctx, savepoint, model)
	t.leaks = append(t.leaks, leaks...)
	return errors.Join(err, savepoint.Rollback(ctx))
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

// erasuresOf returns the events that erase the personal data of some events.
func erasuresOf(events []event.Recorded) (erasures []event.Recorded) {
	bodies := map[event.Address][]proto.Message{}
	last := map[event.Address]event.Recorded{}
	for _, e := range events {
		last[e.Address()] = e
		if hasPersonalFields(&e) {
			bodies[e.Address()] = append(bodies[e.Address()], e.Body.(proto.Message))
		}
	}

	for address, messages := range bodies {
		erasure := last[address]
		for _, body := range personal.ErasuresOf(address.Stream, messages...) {
			erasure.Type, erasure.Body = personal.ForgottenType, body
			erasure.Version++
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
	case !message.Has(field): // A number of the value 1, or true, has this encoding.
		encoded := protowire.AppendVarint(protowire.AppendTag(nil, field.Number(), protowire.VarintType), 1)
		_ = proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}.Unmarshal(encoded, message.Interface())
	}
}
