package tables

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
)

// Pass applies the events of a batch to decoded copies of the rows. It is not safe for concurrent use.
type Pass struct {
	known     *changes
	isCareful bool

	// rows are the rows that the handlers have named. byEncoding finds them by the tenant and the encoding of a key's
	// message, which is faster than computing the key. Two encodings can have the same key.
	rows       []*openRow
	byKey      map[rowKey]*openRow
	byEncoding map[string]*openRow
	// unknown contains the keys that were not in memory, and were assumed not to exist.
	unknown []rowKey
	// rejection is the error of the first event that has failed.
	rejection error

	// The following fields belong to the current event.
	current event.Recorded
	touched []*openRow
	mistake error
	buffer  []byte
}

// openRow is a row that handlers can change.
type openRow struct {
	key rowKey
	// message is nil while the row does not exist.
	message proto.Message
}

func newPass(known *changes, isCareful bool) *Pass {
	return &Pass{known: known, isCareful: isCareful, byKey: map[rowKey]*openRow{}, byEncoding: map[string]*openRow{}}
}

// apply calls the handlers of an event.
func (p *Pass) apply(e *event.Recorded) {
	body, isMessage := e.Body.(proto.Message)
	if !isMessage { // The event's type is retired.
		return
	}

	p.touched, p.mistake = p.touched[:0], nil
	err := usercode.Catch(func() error {
		for _, handler := range p.known.model.handlers[body.ProtoReflect().Descriptor().FullName()] {
			// A handler may change the event, or put a part of it into a row, and the next pass needs the original.
			own := proto.Clone(body)
			p.current = *e
			p.current.Body = own
			handler.Handle(p, &p.current, own)
		}

		return p.mistake
	})
	if err == nil {
		err = p.finishEvent()
	}
	if err != nil && p.rejection == nil {
		p.rejection = readmodel.Reject(e, err)
	}
}

func (p *Pass) finishEvent() error {
	for _, row := range p.touched {
		// If two rows shared a message or a slice, later events would have another result within a batch than after it.
		if len(p.touched) > 1 && row.message != nil {
			row.message = proto.Clone(row.message)
		}

		if p.isCareful {
			if _, err := p.encode(row); err != nil {
				return err
			}
		}
	}

	return nil
}

// At implements table.Rows.At.
func (p *Pass) At(key proto.Message) proto.Message {
	row := p.find(key)
	if row.message == nil {
		row.message = p.known.model.row.New().Interface()
		proto.Merge(row.message, key)
	}

	return row.message
}

// Delete implements table.Rows.Delete.
func (p *Pass) Delete(key proto.Message) { p.find(key).message = nil }

// find returns the row of a key. After a mistake, it returns a row that belongs to nothing, and the event fails when
// its handler has returned.
func (p *Pass) find(key proto.Message) *openRow {
	tenant := p.current.Tenant
	encoding, err := codec.AppendMarshal(append(append(p.buffer[:0], tenant...), keySeparator...), key)
	p.buffer = encoding
	row := p.byEncoding[string(encoding)]
	if row == nil && err == nil {
		if row, err = p.open(key, encoding[len(tenant)+len(keySeparator):]); err == nil {
			p.byEncoding[string(encoding)] = row
		}
	}

	if err != nil {
		p.mistake = err
		return &openRow{}
	}

	p.touched = append(p.touched, row)
	return row
}

// open is find for an encoding that the pass has not seen yet.
func (p *Pass) open(keyMessage proto.Message, encoding []byte) (*openRow, error) {
	model := p.known.model
	for rest := encoding; len(rest) > 0; {
		var set codec.EncodedField
		set, rest = codec.NextField(rest)
		isSet := func(f listing.Field) bool { return f.Schema.Number() == set.Number }
		if !slices.ContainsFunc(model.table.Key, isSet) {
			name := fmt.Sprint(set.Number)
			if field := model.table.Row.Fields().ByNumber(set.Number); field != nil {
				name = string(field.Name())
			}

			return nil, fmt.Errorf("the field %s of %s is not in the table's key: pass only the key to At, and "+
				"change the row that it returns", name, codec.Name(keyMessage))
		}
	}

	key, err := model.keyOf(p.current.Tenant, encoding)
	if row := p.byKey[key]; row != nil || err != nil {
		return row, err
	}

	row := &openRow{key: key}
	known, isKnown := p.known.rows[key]
	if !isKnown {
		p.unknown = append(p.unknown, key)
	}
	if known.message != nil {
		row.message = model.row.New().Interface()
		if err := proto.Unmarshal(known.message, row.message); err != nil {
			return nil, fmt.Errorf("a stored row cannot be decoded: %w", err)
		}
	}

	p.byKey[key] = row
	p.rows = append(p.rows, row)
	return row, nil
}

// encode returns the message of a valid row, or nil if the row does not exist.
func (p *Pass) encode(row *openRow) ([]byte, error) {
	if row.message == nil {
		return nil, nil
	}

	if err := codec.Check(row.message); err != nil {
		return nil, err
	}

	encoding, err := codec.Marshal(row.message)
	if err != nil {
		return nil, err
	}

	key, err := p.known.model.keyOf(row.key.tenant(), encoding)
	if err == nil && key != row.key {
		return nil, fmt.Errorf("the handler has changed the key of a row from %.100q to %.100q: delete the row, and "+
			"add another one", strings.Split(string(row.key), keySeparator), strings.Split(string(key), keySeparator))
	}

	return encoding, err
}
