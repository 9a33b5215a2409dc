package apiserver

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/internal/reads"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/query"
)

func TestAListThatIsBeingFilledSaysSo(t *testing.T) {
	l := newLive(t)
	list := l.service.Lists()[0]
	readInGo := func() error {
		request := reads.Request{Timeout: time.Second}
		_, err := l.service.Rows(t.Context(), request, list, reads.ListQuery{Limit: 1})
		return err
	}
	isFilling := func() bool { return strings.Contains(l.get("/v1/orders").want(200).body, `"filling":true`) }

	require.True(t, isFilling())
	assert.Equal(t, "filling", l.get("/v1/orders/o-1").want(404).header.Get("Cqrs-Stale"))
	assert.Equal(t, "filling", l.get("/v1/orders/o-1/events").header.Get("Cqrs-Stale"), "the history")
	require.ErrorIs(t, readInGo(), query.ErrBehind)

	l.side.MarkFilled("orders")
	poll.Until(t, "the list is filled", func() bool { return !isFilling() })
	assert.Empty(t, l.get("/v1/orders").header.Get("Cqrs-Stale"))
	require.NoError(t, readInGo())

	l.side.Reset("orders")
	poll.Until(t, "the list is being filled again", isFilling)
}
