package tables

import (
	"context"
	"fmt"
	"io/fs"
	"slices"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// ofEvents is the read model of a table with a row for each event of one type.
type ofEvents struct {
	layout
	event protoreflect.FullName
	// hasAggregate is true if several aggregate types have the event, so that the key needs the type.
	hasAggregate bool
}

var (
	_ readmodel.Generated = (*ofEvents)(nil)
	_ readmodel.Indexed   = (*ofEvents)(nil)
	_ readmodel.Related   = (*ofEvents)(nil)
	_ readmodel.Queued    = (*ofEvents)(nil)
	_ readmodel.Parallel  = (*ofEvents)(nil)
)

func newOfEvents(d Definition, hasAggregate bool) (*listing.Table, readmodel.ReadModel, error) {
	if len(d.Options.Key) > 0 {
		return nil, nil, d.configErrorf("cannot have a table.Key: the key of an event is its stream and its version")
	}

	row, err := eventRowOf(d.Options.Name, d.Message.Descriptor(), hasAggregate)
	if err != nil {
		return nil, nil, d.configErrorf("cannot have rows of %s: %v", d.Message.Descriptor().FullName(), err)
	}

	nameOf := func(number protowire.Number) string { return row.Fields().ByNumber(number).JSONName() }
	d.Options.Row = row
	d.Options.Key = []string{nameOf(streamNumber), nameOf(versionNumber)}
	if hasAggregate {
		d.Options.Key = slices.Insert(d.Options.Key, 1, nameOf(aggregateNumber))
	}

	d.Options.DefaultSort = nameOf(timeNumber)
	d.Options.Indexed = append(slices.Clip(d.Options.Indexed), d.Options.DefaultSort)
	d.Options.AlwaysSet = []string{nameOf(timeNumber), nameOf(recordedTimeNumber)}
	table, err := listing.NewTable(d.Options)
	if err != nil {
		return nil, nil, err
	}

	model := &ofEvents{
		layout:       newLayout(table, d.describeEvents()),
		event:        d.Message.Descriptor().FullName(),
		hasAggregate: hasAggregate,
	}
	return table, model, nil
}

// Migrations implements readmodel.ReadModel.
func (m *ofEvents) Migrations() fs.FS { return m.migrations("") }

// Parallel implements readmodel.Parallel. Each row belongs to one stream.
func (*ofEvents) Parallel() bool { return true }

// Apply implements readmodel.ReadModel.
func (m *ofEvents) Apply(ctx context.Context, tx pgx.Tx, batch *readmodel.Batch) error {
	var statements pgx.Batch
	if err := m.Queue(ctx, &statements, batch, readmodel.Tables{}); err != nil {
		return err
	}

	return tx.SendBatch(ctx, &statements).Close()
}

// Queue implements readmodel.Queued.
func (m *ofEvents) Queue(_ context.Context, statements *pgx.Batch, batch *readmodel.Batch, _ readmodel.Tables) error {
	var added newRows
	insert := func() {
		if len(added.messages) > 0 {
			statements.Queue(m.insertSQL()+"DO NOTHING", added.arguments()...)
			added = newRows{}
		}
	}

	for i := range batch.Events {
		e := &batch.Events[i]
		body, isMessage := e.Body.(proto.Message)
		switch {
		case e.Type == aggregates.DeletedType:
			insert()
			m.queueDeletion(statements, e)
		case isMessage && body.ProtoReflect().Descriptor().FullName() == m.event:
			if err := m.addEvent(&added, e, body); err != nil {
				return readmodel.Reject(e, err)
			}
		}
	}

	insert()
	return nil
}

// addEvent adds the row of an event. Concatenated encodings are the encoding of the merged message.
func (m *ofEvents) addEvent(rows *newRows, e *event.Recorded, body proto.Message) error {
	message, err := codec.Marshal(body)
	if err != nil {
		return err
	}

	addBytes := func(number protowire.Number, value []byte) {
		message = protowire.AppendBytes(protowire.AppendTag(message, number, protowire.BytesType), value)
	}
	if m.hasAggregate {
		addBytes(aggregateNumber, []byte(e.Aggregate))
	}

	addBytes(streamNumber, []byte(e.Stream))
	message = protowire.AppendTag(message, versionNumber, protowire.VarintType)
	message = protowire.AppendVarint(message, uint64(e.Version))
	effective, _ := proto.Marshal(timestamppb.New(e.Time)) // Two numbers can always be encoded.
	recorded, _ := proto.Marshal(timestamppb.New(e.RecordedTime))
	addBytes(timeNumber, effective)
	addBytes(recordedTimeNumber, recorded)
	return m.add(rows, e.Tenant, message)
}

// queueDeletion removes the rows of a deleted stream, whose events the history no longer shows either.
func (m *ofEvents) queueDeletion(statements *pgx.Batch, e *event.Recorded) {
	var arguments []any
	if m.table.Tenanted {
		arguments = append(arguments, e.Tenant)
	}

	arguments = append(arguments, string(e.Stream))
	if m.hasAggregate {
		arguments = append(arguments, e.Aggregate)
	}

	withoutVersion := m.key[:len(arguments)]
	placeholders := join(withoutVersion, func(i int, _ column) string { return fmt.Sprint("$", i+1) })
	statements.Queue("DELETE FROM rows WHERE ("+names(withoutVersion)+") = ("+placeholders+")", arguments...)
}
