package versioncheck

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// This file loads the events of a sample. It never decrypts them, so a digest reveals no personal data, and stays the
// same after an erasure.

// maxSampleBytes limits the memory for the events of a sample.
const maxSampleBytes = 32 << 20

// stream is a stream of a sample.
type stream struct {
	typ     *aggregates.Type
	address event.Address
	events  []event.Envelope
	// checksum identifies the stored events. It changes if the log has lost them, and has others in their place.
	checksum string
}

// loadStreams returns those of the streams that the history has completely, and whose events the program can decode.
// standIns names the personal fields that get an invented text instead of staying empty.
func loadStreams(
	ctx context.Context, db pg.DB, types []*aggregates.Type, prefixes []readstore.StreamPrefix, standIns []string,
) ([]*stream, error) {
	events := map[event.Address][]event.Envelope{}
	size := 0
	err := readstore.VisitPrefixes(ctx, db, prefixes, func(e *event.Envelope) error {
		if size < maxSampleBytes {
			size += len(e.Data)
			events[e.Address()] = append(events[e.Address()], *e)
		}

		return nil
	})
	if err != nil {
		return nil, err
	}

	var streams []*stream
	byName := aggregates.ByName(types)
	for _, prefix := range prefixes {
		s := &stream{typ: byName[prefix.Address.Aggregate], address: prefix.Address, events: events[prefix.Address]}
		if s.typ != nil && len(s.events) == int(prefix.Version) && s.prepare(standIns) == nil {
			streams = append(streams, s)
		}
	}

	return streams, nil
}

// prepare sets the checksum, and replaces the personal fields. It fails if an event cannot be decoded.
func (s *stream) prepare(standIns []string) error {
	sum := sha256.New()
	for i := range s.events {
		e := &s.events[i]
		isEncrypted := personal.IsEncrypted(e.Data)
		e.Data = personal.WithoutEncrypted(e.Data)
		fmt.Fprintf(sum, "%s %d %d %d %x\n", e.Type, e.Partition, e.Offset, e.RecordedTime.UnixMicro(), e.Data)
		if _, err := s.decode(e); err != nil {
			return err
		}

		if isEncrypted {
			if err := s.addStandIns(e, standIns); err != nil {
				return err
			}
		}
	}

	s.checksum = shorten(sum.Sum(nil))
	return nil
}

// addStandIns gives personal fields a text. With empty fields, the sample would show how the program treats erased
// events, and not how it has treated the real ones.
func (s *stream) addStandIns(e *event.Envelope, standIns []string) error {
	message := s.typ.Messages[e.Type].New()
	if err := proto.Unmarshal(e.Data, message.Interface()); err != nil {
		return err
	}

	setStandIns(message, standIns, checksumOf(e.Address().Origin(e.Version)))
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(message.Interface())
	e.Data = data
	return err
}

func setStandIns(message protoreflect.Message, standIns []string, unique string) {
	for _, field := range fieldsOf(message.Descriptor()) {
		isEmpty := !message.Has(field)
		switch {
		case isEmpty && field.Message() != nil && needsStandIn(field, standIns):
			nested := message.Mutable(field).Message()
			for _, part := range fieldsOf(field.Message()) {
				setText(nested, part, standIns, unique)
			}
		case isEmpty:
			setText(message, field, standIns, unique)
		case field.IsList() && field.Message() != nil:
			elements := message.Get(field).List()
			for i := range elements.Len() {
				setStandIns(elements.Get(i).Message(), standIns, fmt.Sprint(unique, i))
			}
		case !field.IsMap() && field.Message() != nil:
			setStandIns(message.Get(field).Message(), standIns, unique)
		}
	}
}

// setText sets a text field that needs a stand-in. Most code for personal fields can parse an e-mail address.
func setText(message protoreflect.Message, field protoreflect.FieldDescriptor, standIns []string, unique string) {
	if field.Kind() == protoreflect.StringKind && needsStandIn(field, standIns) {
		message.Set(field, protoreflect.ValueOfString(fmt.Sprintf("Sample%d.%s@example.com", field.Number(), unique)))
	}
}

func needsStandIn(field protoreflect.FieldDescriptor, standIns []string) bool {
	isSingle := field.Cardinality() != protoreflect.Repeated && field.ContainingOneof() == nil
	return isSingle && slices.Contains(standIns, string(field.FullName()))
}

func fieldsOf(message protoreflect.MessageDescriptor) (fields []protoreflect.FieldDescriptor) {
	for i := range message.Fields().Len() {
		fields = append(fields, message.Fields().Get(i))
	}

	return fields
}

// personalFields returns the names of the personal fields of all events, and of the fields in personal messages.
func personalFields(types []*aggregates.Type) (names []string) {
	for _, typ := range types {
		for _, name := range typ.Events {
			for _, field := range personal.Fields(typ.Messages[name].Descriptor()) {
				names = append(names, string(field.FullName()))
				if field.Message() == nil {
					continue
				}

				for _, part := range fieldsOf(field.Message()) {
					names = append(names, string(part.FullName()))
				}
			}
		}
	}

	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// checksumOf returns a short checksum of some texts.
func checksumOf(texts ...string) string {
	encoded, _ := json.Marshal(texts) // texts cannot fail
	sum := sha256.Sum256(encoded)
	return shorten(sum[:])
}

func shorten(sum []byte) string {
	const storedBytes = 8
	return fmt.Sprintf("%x", sum[:storedBytes])
}
