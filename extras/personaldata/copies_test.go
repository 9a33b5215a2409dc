//go:build integration || full

package personaldata_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/testkit/hotel"
	"github.com/cqrsflow/cqrsflow/query"
)

// expireKeyCopies deletes the copies of all keys from Kafka.
func expireKeyCopies(t *testing.T, app *cqrsflow.App) {
	t.Helper()
	admin := kadm.NewClient(processOf(t, app).Client)
	ends, err := admin.ListEndOffsets(t.Context(), "cqrsflow.keys")
	require.NoError(t, err)
	deleted, err := admin.DeleteRecords(t.Context(), ends.Offsets())
	require.NoError(t, err)
	require.NoError(t, deleted.Error())
}

func TestLostKeysAreRecoveredFromKafka(t *testing.T) {
	t.Parallel()
	bookings := cqrsflow.Aggregate(hotel.Bookings)
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, bookings)
	mustSend(ctx, t, s.App, hotel.Bookings, "b-1", bookingOf("kept", "Ada"))
	mustSend(ctx, t, s.App, hotel.Bookings, "b-2", bookingOf("erased", "Bob"))
	receipt := mustErase(ctx, t, s.App, "erased", personaldata.StatusComplete)
	assert.Contains(t, placesOf(receipt), "key-copies")

	// The keys and the read model return to a time before the bookings, as after a failover.
	s.restart(t, []string{"api"}, bookings)
	mustExec(t, s.App, `
		DELETE FROM cqrsflow_personal_data.keys;
		DELETE FROM cqrsflow_views.all_personal_data_forgotten;
		DELETE FROM cqrsflow_meta.checkpoints WHERE consumer = 'personal_data'`)
	s.restart(t, nil, bookings)

	awaitLiveKeys(t, s.App, "kept", 1)
	assert.Equal(t, "Ada", mustRead(ctx, t, s.App, hotel.Bookings, "b-1", query.AtVersion(1)).State.Contact.GetName())
	assert.Nil(t, mustRead(ctx, t, s.App, hotel.Bookings, "b-2", query.AtVersion(1)).State.Contact)
	assert.Positive(t, storedKeysOf(t, s.App, "erased"), "the erased key must be retained for effects")
}

func TestLostTablesOfKeysAreCreatedWithoutARestart(t *testing.T) {
	t.Parallel()
	s := newErasureSystem(t)
	s.restart(t, nil, cqrsflow.Aggregate(hotel.Bookings))

	mustExec(t, s.App, `DROP SCHEMA cqrsflow_personal_data CASCADE`)

	mustSend(t.Context(), t, s.App, hotel.Bookings, "b-1", bookingOf("ada", "Ada"))

	// An attempt whose transaction is aborted by a rebalance leaves a second key.
	assert.Positive(t, liveKeysOf(t, s.App, "ada"))
}
