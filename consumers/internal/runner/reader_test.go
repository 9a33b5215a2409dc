package runner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

func TestEventsWithoutPersonalData(t *testing.T) {
	guests := &aggregates.Type{Name: "guest", Personal: true, Codec: aggregates.Protobuf{
		Events: aggregates.NewRegistry(aggregates.Current(&hotelv1.Registered{})),
	}}
	r := &reader{aggregate: guests, withoutPersonalData: true}
	decode := func(data []byte) (*event.Recorded, error) {
		e := &event.Recorded{Envelope: event.Envelope{
			Aggregate: "guest", Type: "hotel.v1.Registered", ContentType: codec.ContentTypeProtobuf, Data: data,
		}}
		return e, r.decodeBody(e)
	}

	want := &hotelv1.Registered{Country: "uk"}
	public, err := proto.Marshal(want)
	require.NoError(t, err)
	clearText, err := proto.Marshal(&hotelv1.Registered{Name: "lovelace", Country: "uk"})
	require.NoError(t, err)
	encrypted := append(protowire.AppendString([]byte(personal.EncryptedPrefix), "ciphertext"), public...)

	for name, data := range map[string][]byte{"encrypted": encrypted, "recorded before the mark": clearText} {
		assert.False(t, r.lacksCipherFor(data), name)
		e, err := decode(data)
		require.NoError(t, err, name)
		assert.True(t, proto.Equal(want, e.Body.(proto.Message)), "%s: got %v, want %v", name, e.Body, want)
		assert.Nil(t, e.Data, name)
	}

	_, err = decode(encrypted[:len(personal.EncryptedPrefix)+2])
	assert.ErrorIs(t, err, event.ErrUndecodable, "a damaged body")
}

func TestAnOutcomeWithEventsIsSkippedWithoutAllocations(t *testing.T) {
	accepted := wire.Outcome{
		Stream: "o-1", CommandID: "c-1", Kind: event.Accepted, Events: []event.Ref{{Type: "Placed", Version: 1}},
		RecordedTime: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), CommandOffset: 7,
	}
	encode := func(outcome wire.Outcome) *kgo.Record {
		rec := new(record.Encoder).Outcome(&outcome, "outcomes")
		rec.Attrs = kgo.NewRecordAttrs(kgo.RecordAttrsOpts{Transactional: true})
		return rec
	}
	r := &reader{}
	verdictFor := func(rec *kgo.Record) verdict {
		_, result, _ := r.parseOutcome(rec)
		return result
	}

	rec := encode(accepted)
	skipped, result, err := r.parseOutcome(rec)
	require.NoError(t, err)
	assert.Equal(t, verdictSkip, result)
	assert.Equal(t, accepted.RecordedTime, skipped.RecordedTime)
	assert.Equal(t, accepted.CommandOffset, skipped.CommandOffset)
	assert.Zero(t, testing.AllocsPerRun(10, func() { verdictFor(rec) }))

	replayed, eventless := accepted, accepted
	replayed.Replayed, eventless.Events = true, nil
	assert.Equal(t, verdictApply, verdictFor(encode(replayed)))
	assert.Equal(t, verdictApply, verdictFor(encode(eventless)))

	damaged, foreign := encode(accepted), encode(accepted)
	damaged.Value, foreign.Headers = append(damaged.Value, 0xff), nil
	assert.Equal(t, verdictDeadLetter, verdictFor(damaged))
	assert.Equal(t, verdictForeign, verdictFor(foreign))
}
