package service_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/query"
	"github.com/cqrsflow/cqrsflow/query/internal/service"
)

func TestAPositionDoesNotRevealWhichHiddenStreamIsDeadLettered(t *testing.T) {
	f := newFixture(t, ownersAndTestersRead)
	f.config.Gaps = func(context.Context, readstore.Model, string, []event.Position) (readstore.Gaps, error) {
		return readstore.Gaps{IsStale: true, Lacking: []event.Address{f.list.Type.At("", "d")}}, nil
	}
	read := func(id event.StreamID) error {
		req := reads.Request{After: []event.Position{{Aggregate: f.list.Type.Log()}}}
		_, err := service.New(f.config).Row(f.ada, req, f.list, id)
		return err
	}

	assert.NoError(t, read("a"))
	assert.ErrorIs(t, read("d"), query.ErrBehind)
	assert.Equal(t, read("d"), read("missing"))
}
