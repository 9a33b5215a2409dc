package producer

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/causation"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// The IDs must be the same in every release. The expected values are from Python's uuid.uuid5.
func TestDerivedIDs(t *testing.T) {
	handling := func(version event.Version) context.Context {
		e := &event.Envelope{Aggregate: "cart", Stream: "c-1", Version: version, RecordedTime: time.UnixMicro(5)}
		return causation.NewContext(t.Context(), &causation.Call{Subscriber: "pay", Event: e})
	}
	idOf := func(ctx context.Context, options ...CommandOption) string {
		pay := wire.Command{Tenant: "acme", Aggregate: "order", Stream: "o-1", Type: "order.v1.PayOrder"}
		_, _, err := complete(ctx, &pay, &emptypb.Empty{}, options)
		require.NoError(t, err)
		return pay.ID
	}
	key := WithIdempotencyKey("k")

	assert.Equal(t, "once:68bc55b5-4cb3-54d3-87f5-4537c7487a62", idOf(t.Context(), key))
	assert.Equal(t, "once:27bfd238-048b-5a55-a73e-e3f5815d8767", idOf(handling(1)))
	assert.Equal(t, "once:884d6008-7101-5018-83c1-c85f28db3956", idOf(handling(1), key))
	assert.NotEqual(t, idOf(handling(1), key), idOf(handling(2), key), "a key must not replace the event")
	assert.NoError(t, wire.CheckCommandID(idOf(t.Context(), WithIdempotencyKey(strings.Repeat("ü ", 100)))))

	_, _, err := complete(handling(1), &wire.Command{}, &emptypb.Empty{}, []CommandOption{WithID("own")})
	assert.ErrorIs(t, err, errIDInSubscriber)
}

func TestAnEmptyIDOrKeyIsInvalid(t *testing.T) {
	for name, option := range map[string]CommandOption{"ID": WithID(""), "key": WithIdempotencyKey("")} {
		_, _, err := complete(t.Context(), &wire.Command{}, &emptypb.Empty{}, []CommandOption{option})
		if !errors.Is(err, event.ErrInvalid) {
			t.Errorf("with an empty %s, the error is %v, want ErrInvalid", name, err)
		}
	}
}
