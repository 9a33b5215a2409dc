package encryption_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
	cqrsflowv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/v1"
)

// booked has the data of two subjects in every kind of place.
func booked() *hotelv1.Booked {
	return &hotelv1.Booked{
		GuestId: "g-1",
		Contact: &hotelv1.Contact{Name: "SECRET one", Phone: "SECRET phone"},
		Companions: []*hotelv1.Companion{
			{}, {GuestId: "g-2", Name: "SECRET two"}, {GuestId: "g-3"}, {GuestId: "g-1", Name: "SECRET again"},
		},
		Rooms: map[string]*hotelv1.Companion{
			"7": {GuestId: "g-2", Name: "SECRET seven"},
			"8": {GuestId: "g-1", Name: "SECRET eight"},
		},
		PriceCents: 12000,
	}
}

// envelopeOf returns an event of the stream "s-1", and the marks of its type.
func envelopeOf(t testing.TB, message proto.Message) (*event.Envelope, *personal.Marks) {
	t.Helper()
	data, err := codec.Marshal(message)
	require.NoError(t, err)
	return &event.Envelope{Stream: "s-1", Data: data}, personal.MarksOf(message.ProtoReflect().Descriptor())
}

// keysWithout returns the keys of all subjects but one.
func keysWithout(keys []personal.Key, erased string) map[encryption.KeyID][]byte {
	byID := map[encryption.KeyID][]byte{}
	for _, key := range keys {
		if key.Subject != erased {
			byID[key.ID] = key.Secret.Reveal()
		}
	}

	return byID
}

func decrypt(data []byte, keys map[encryption.KeyID][]byte) ([]byte, error) {
	body, err := encryption.Parse(data)
	if err != nil {
		return nil, err
	}

	return body.Decrypt(keys)
}

func requireMessage(t *testing.T, want proto.Message, data []byte) {
	t.Helper()
	got := want.ProtoReflect().New().Interface()
	require.NoError(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, got))
	require.True(t, proto.Equal(want, got), "got %v, want %v", got, want)
}

func TestEncrypt(t *testing.T) {
	data, keys, err := encryption.Encrypt(envelopeOf(t, booked()))
	require.NoError(t, err)

	t.Run("hides the values", func(t *testing.T) {
		require.True(t, personal.IsEncrypted(data))
		require.NotContains(t, string(data), "SECRET")
	})

	t.Run("uses one key for each subject with data", func(t *testing.T) {
		require.Len(t, keys, 2)
		require.Equal(t, []string{"g-1", "g-2"}, []string{keys[0].Subject, keys[1].Subject})
		require.NotEqual(t, keys[0].Secret.Reveal(), keys[1].Secret.Reveal())
	})

	t.Run("leaves a message that other programs can read", func(t *testing.T) {
		want := booked()
		personal.Clear(want, &cqrsflowv1.Forgotten{AllSubjects: true})
		requireMessage(t, want, data)
	})

	for _, erased := range []string{"nobody", "g-1", "g-2"} {
		t.Run("decrypts without the key of "+erased, func(t *testing.T) {
			decrypted, err := decrypt(data, keysWithout(keys, erased))
			require.NoError(t, err)
			want := booked()
			personal.Clear(want, &cqrsflowv1.Forgotten{Subject: erased})
			requireMessage(t, want, decrypted)
		})
	}
}

func TestSubjects(t *testing.T) {
	t.Run("the stream", func(t *testing.T) {
		_, keys, err := encryption.Encrypt(envelopeOf(t, &hotelv1.Registered{Name: "a", Email: "b"}))
		require.NoError(t, err)
		require.Len(t, keys, 1)
		require.Equal(t, "s-1", keys[0].Subject)
	})

	t.Run("none if no personal field is set", func(t *testing.T) {
		envelope, marks := envelopeOf(t, &hotelv1.Registered{Country: "FI"})
		data, keys, err := encryption.Encrypt(envelope, marks)
		require.NoError(t, err)
		require.Empty(t, keys)
		require.Equal(t, envelope.Data, data)
	})

	for name, id := range map[string]string{"too long": strings.Repeat("x", personal.MaxSubject+1), "NUL": "a\x00"} {
		t.Run(name, func(t *testing.T) {
			_, _, err := encryption.Encrypt(envelopeOf(t, &hotelv1.Booked{GuestId: id, Contact: &hotelv1.Contact{}}))
			require.ErrorIs(t, err, event.ErrInvalid)
		})
	}
}

func TestAlterationsAreDetected(t *testing.T) {
	data, keys, err := encryption.Encrypt(envelopeOf(t, booked()))
	require.NoError(t, err)
	allKeys := keysWithout(keys, "")

	t.Run("any bit", func(t *testing.T) {
		for bit := 8 * len(personal.EncryptedPrefix); bit < 8*len(data); bit++ {
			altered := bytes.Clone(data)
			altered[bit/8] ^= 1 << (bit % 8)
			// An altered key ID is a missing key, which the key store reports.
			if !bytes.Contains(altered, keys[0].ID[:]) || !bytes.Contains(altered, keys[1].ID[:]) {
				continue
			}

			_, err := decrypt(altered, allKeys)
			require.ErrorIs(t, err, encryption.ErrAltered, "bit %d", bit)
		}
	})

	t.Run("a removed subject", func(t *testing.T) {
		field, size := protowire.ConsumeBytes(data[len(personal.EncryptedPrefix):])
		_, _, firstSubject := protowire.ConsumeField(field)
		altered := protowire.AppendBytes([]byte(personal.EncryptedPrefix), field[:firstSubject])
		altered = append(altered, data[len(personal.EncryptedPrefix)+size:]...)
		_, err := decrypt(altered, allKeys)
		require.ErrorIs(t, err, encryption.ErrAltered)
	})
}

func TestPrefixIsTheTagOfTheLargestField(t *testing.T) {
	tag := protowire.AppendTag(nil, protowire.MaxValidNumber, protowire.BytesType)
	require.Equal(t, personal.EncryptedPrefix, string(tag))
}

func BenchmarkEncrypt(b *testing.B) {
	envelope, marks := envelopeOf(b, &hotelv1.Registered{Name: "name", Email: "name@example.com", Country: "FI"})
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := encryption.Encrypt(envelope, marks); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkDecrypt(b *testing.B) {
	registered := &hotelv1.Registered{Name: "name", Email: "name@example.com", Country: "FI"}
	data, keys, err := encryption.Encrypt(envelopeOf(b, registered))
	require.NoError(b, err)
	allKeys := keysWithout(keys, "")
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decrypt(data, allKeys); err != nil {
			b.Fatal(err)
		}
	}
}

// A client can put unknown fields into a command, and a handler can copy them into an event.
func TestUnknownFieldDoesNotHideSubject(t *testing.T) {
	const guestID = 1
	companion := &hotelv1.Companion{GuestId: "g-2", Name: "SECRET"}
	tag := protowire.AppendTag(nil, guestID, protowire.VarintType)
	companion.ProtoReflect().SetUnknown(protowire.AppendVarint(tag, 7))

	_, keys, err := encryption.Encrypt(envelopeOf(t, &hotelv1.Booked{Companions: []*hotelv1.Companion{companion}}))
	require.NoError(t, err)
	require.Len(t, keys, 1)
	require.Equal(t, "g-2", keys[0].Subject)
}

func TestParseClearBody(t *testing.T) {
	_, err := encryption.Parse(nil)
	require.ErrorIs(t, err, encryption.ErrAltered)
}
