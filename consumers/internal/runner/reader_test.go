package runner

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/protobuf/personal"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	"github.com/cqrsflow/cqrsflow/internal/wire/codec"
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
