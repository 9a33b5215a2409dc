package keybackup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// migration encrypts the personal fields that are clear text in the source of a restore. All other events keep their
// bytes.
//
// The ciphertexts of an event authenticate its public part. If a field of that part has been marked since, the event is
// therefore decrypted, and encrypted again with new keys. The rows of its old keys stay, because the old backup needs
// them. They have the same stream, version and subject as the new keys, so an erasure destroys both.
type migration struct {
	types      map[string]*aggregates.Type
	eventBytes int
	// events is the number of events to encrypt.
	events int64
	// unmarked counts the events that stay clear text, although an upcaster makes personal fields from them.
	unmarked map[unmarkedSource]int64
}

// unmarkedSource is an old event type, and a personal field that its upcaster fills from fields without marks.
type unmarkedSource struct {
	eventType string
	field     protoreflect.FullName
}

func newMigration(system program.BackupSystem) *migration {
	return &migration{
		types:      aggregates.ByName(system.Program.Types),
		eventBytes: int(system.Settings.Processor.EventBytes),
		unmarked:   map[unmarkedSource]int64{},
	}
}

// marksOf returns the personal fields of the type with which an event was recorded, or nil.
func (m *migration) marksOf(e *event.Envelope) *personal.Marks {
	typ := m.types[e.Aggregate]
	if !typ.Personal {
		return nil
	}

	return personal.MarksOf(typ.Messages[e.Type].Descriptor())
}

// clearPart returns a copy of an event whose body is the part that is not encrypted, in protobuf.
func (m *migration) clearPart(e *event.Envelope) (*event.Envelope, error) {
	body, err := parseBody(e)
	if err != nil {
		return nil, err
	}

	part := *e
	part.Data = body.Public
	if e.ContentType == codec.ContentTypeProtobuf {
		return &part, nil
	}

	message := m.types[e.Aggregate].Messages[e.Type].New().Interface()
	if err := codec.Unmarshal(e.ContentType, part.Data, message); err != nil {
		// The decoder's error is left out, because it may quote a personal value.
		return nil, fmt.Errorf("%w: version %d of %s cannot be decoded", event.ErrMalformed, e.Version, e.Address())
	}

	part.ContentType = codec.ContentTypeProtobuf
	part.Data, err = codec.Marshal(message)
	return &part, err
}

// check counts an event if it has to be encrypted, and returns an error if that would fail.
func (m *migration) check(e *event.Envelope) error {
	if !m.types[e.Aggregate].Personal {
		return nil
	}

	part, err := m.clearPart(e)
	if err != nil {
		return err
	}

	clearBytes := len(part.Data)
	keys, err := m.encryptOne(part)
	if err != nil {
		return err
	}

	if len(keys) > 0 {
		m.events++
		if size := len(e.Data) + len(part.Data) - clearBytes; size > m.eventBytes {
			return fmt.Errorf("%w: version %d of %s has about %d bytes when it is encrypted; processor.event_bytes "+
				"allows %d", event.ErrInvalid, e.Version, e.Address(), size, m.eventBytes)
		}
	}

	return m.checkUpcast(part)
}

// encryptOne encrypts the personal fields of an event that is clear text, and returns the new keys.
func (m *migration) encryptOne(e *event.Envelope) (keys []personal.Key, err error) {
	marks := m.marksOf(e)
	if marks == nil {
		return nil, nil
	}

	if e.Data, keys, err = encryption.Encrypt(e, marks); err != nil {
		return nil, fmt.Errorf("encrypt version %d of %s: %w", e.Version, e.Address(), err)
	}

	return keys, nil
}

// checkUpcast counts an event of an old type in m.unmarked if its public part alone gives a personal field a value.
// That is not an error, because the value may be a default that the upcaster sets.
func (m *migration) checkUpcast(encrypted *event.Envelope) error {
	typ := m.types[encrypted.Aggregate]
	if slices.Contains(typ.Appended, encrypted.Type) {
		return nil
	}

	public, err := m.clearPart(encrypted)
	if err != nil {
		return err
	}

	// An upcaster may reject an event without its personal fields, and a retired event has no current form.
	decoded, _ := typ.Codec.DecodeEvent(public)
	current, ok := decoded.(proto.Message)
	if !ok {
		return nil
	}

	fields := map[protoreflect.FullName]bool{}
	personal.Each(current, func(parent protoreflect.Message, mark personal.Mark) {
		nested, isMessage := parent.Get(mark.Field).Interface().(protoreflect.Message)
		if !isMessage || proto.Size(nested.Interface()) > 0 {
			fields[mark.Field.FullName()] = true
		}
	})
	for field := range fields {
		m.unmarked[unmarkedSource{eventType: encrypted.Type, field: field}]++
	}

	return nil
}

// warnings returns a sentence for each entry of m.unmarked, sorted.
func (m *migration) warnings() (sentences []string) {
	for source, events := range m.unmarked {
		sentences = append(sentences, fmt.Sprintf("Warning: in %d events of the old type %s, the value of the "+
			"personal field %s does not come from a marked field, so it is not encrypted and cannot be erased. "+
			"Unless the value is a default, mark the old type's field, and restore again into an empty system.",
			events, source.eventType, source.field))
	}

	slices.Sort(sentences)
	return sentences
}

// encrypt encrypts the events that have personal fields in clear text, and stores their new keys. The table must have
// rows for all keys that the events already use.
func (m *migration) encrypt(ctx context.Context, store *keystore.Store, events []*event.Envelope) error {
	if m.events == 0 {
		return nil
	}

	selected, oldKeys, err := m.selectEvents(events)
	if err != nil {
		return err
	}

	var oldIDs []encryption.KeyID
	for _, ciphertext := range slices.Concat(oldKeys...) {
		oldIDs = append(oldIDs, ciphertext.KeyID)
	}

	erased, err := store.Erased(ctx, oldIDs)
	if err != nil {
		return err
	}

	if err := personal.Decrypt(ctx, store, selected...); err != nil {
		return err
	}

	var live []personal.Key
	var destroyed []keystore.Row
	for i, e := range selected {
		if personal.IsEncrypted(e.Data) {
			return alteredError(e)
		}

		keys, err := m.encryptOne(e)
		if err != nil {
			return err
		}

		for _, key := range keys {
			// The erasure also covers the subject's newly marked fields, even if the source lacks its Forgotten event.
			wasErased := func(old encryption.Ciphertext) bool { return old.Subject == key.Subject && erased[old.KeyID] }
			if !slices.ContainsFunc(oldKeys[i], wasErased) {
				live = append(live, key)
				continue
			}

			row := keystore.LostRow(key.ID, key.Subject, e)
			row.Erase(time.Now())
			destroyed = append(destroyed, row)
		}
	}

	if err := store.StoreKeys(ctx, live); err != nil {
		return err
	}

	return store.Reindex(ctx, destroyed)
}

// selectEvents returns the events that have personal fields in clear text, and the ciphertexts that each of them
// already has. It converts these events to protobuf.
func (m *migration) selectEvents(
	events []*event.Envelope,
) (selected []*event.Envelope, oldKeys [][]encryption.Ciphertext, err error) {
	for _, e := range events {
		if m.marksOf(e) == nil {
			continue
		}

		part, err := m.clearPart(e)
		if err != nil {
			return nil, nil, err
		}

		trial := *part
		keys, err := m.encryptOne(&trial)
		if err != nil {
			return nil, nil, err
		}
		if len(keys) == 0 {
			continue
		}

		body, _ := parseBody(e) // clearPart has parsed it
		if len(body.Subjects) == 0 {
			*e = *part
		}

		selected = append(selected, e)
		oldKeys = append(oldKeys, body.Subjects)
	}

	return selected, oldKeys, nil
}
