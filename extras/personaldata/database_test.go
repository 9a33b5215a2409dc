package personaldata

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
)

func TestAnErasureDoesNotSpanAFailover(t *testing.T) {
	database := "primary"
	identify := func(context.Context) (string, error) { return database, nil }
	assert.NoError(t, onOneDatabase(t.Context(), identify, func() error { return nil }))

	err := onOneDatabase(t.Context(), identify, func() error {
		database = "standby"
		return nil
	})
	assert.ErrorIs(t, err, event.ErrUnavailable)
}
