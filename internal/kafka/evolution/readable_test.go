package evolution

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

func TestRollbackNeedsReadableEvents(t *testing.T) {
	// The codec finds a message by its full name, which is the same for all messages that the tests compile.
	const paid = "test.E"
	earlier := program{version: 1, state: `int64 balance = 1;`, events: map[string]string{paid: `int64 cents = 2;`}}
	later := earlier.with(paid, `int64 cents = 2; int64 fee = 3;`).with("Frozen", ``)
	withCents := []byte{2 << 3, 7}
	withFee := []byte{2 << 3, 7, 3 << 3, 1}
	encrypted := []byte(personal.EncryptedPrefix + "\x00")

	for name, c := range map[string]struct {
		eventType string
		data      []byte
		want      string
	}{
		"no event has the new field": {eventType: paid, data: withCents},
		"an event is damaged":        {eventType: paid, data: []byte{2 << 3}},
		"an event has the new field": {eventType: paid, data: withFee, want: "ignore_fields"},
		"an event has the new type":  {eventType: "Frozen", want: "Frozen"},
		"an event is encrypted":      {eventType: paid, data: encrypted, want: "encrypted"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEmptySystem(t)
			s.requireStarts(earlier)
			s.requireStarts(later)
			s.appendData("", paid, withCents)
			s.appendData("", c.eventType, c.data)

			rollback := earlier.described(t)
			account := rollback.Types[0]
			current := aggregates.Current(account.Messages[paid].New().Interface())
			account.Codec = aggregates.Protobuf{Events: aggregates.NewRegistry(current)}

			err := s.CheckReadable(t.Context(), rollback, nil)
			if c.want == "" {
				require.NoError(t, err)
				return
			}

			assert.ErrorIs(t, err, event.ErrConfig)
			assert.ErrorContains(t, err, c.want)
		})
	}
}
