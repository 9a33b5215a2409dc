//go:build integration || full

package personaldata_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/consumers"
	"github.com/cqrsflow/cqrsflow/consumers/subscriber"
	"github.com/cqrsflow/cqrsflow/decider"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	hotelv1 "github.com/cqrsflow/cqrsflow/internal/testkit/hotel/v1"
)

// quotingGuests reject a second registration with the name of the first one. A note erases the stream.
var quotingGuests = decider.New[*hotelv1.Guest]("guest",
	decider.Handle(func(_ decider.CommandInfo, s *hotelv1.Guest, cmd *hotelv1.Register) (decider.Events, error) {
		if s.Name != "" {
			return nil, event.Reject("registered", "%s is registered", s.Name)
		}

		return decider.Events{&hotelv1.Registered{Name: cmd.Name}}, nil
	}),
	decider.Handle(func(decider.CommandInfo, *hotelv1.Guest, *hotelv1.Note) (decider.Events, error) {
		return decider.Events{decider.ForgetAll()}, nil
	}),
	decider.Apply(func(s *hotelv1.Guest, e *hotelv1.Registered) { s.Name = e.Name }))

func TestAnErasureRemovesMessagesAndErrors(t *testing.T) {
	t.Parallel()
	var hasFailed sync.Map
	failOnce := func(_ context.Context, e *event.Recorded, registered *hotelv1.Registered) error {
		if _, isRetry := hasFailed.LoadOrStore(e.Stream, true); !isRetry {
			return errors.New("no mailbox for " + registered.Name)
		}

		return nil
	}
	parts := []cqrsflow.Part{
		cqrsflow.Aggregate(quotingGuests),
		subscriber.Part(subscriber.Spec{
			Name: "mails", BeginAt: consumers.Start, On: []subscriber.Handler{subscriber.On(failOnce)},
		}),
	}
	s := newErasureSystem(t)
	ctx := t.Context()
	s.restart(t, nil, parts...)

	const (
		outcomes = "cqrsflow_views.all_history_outcomes"
		refusals = "cqrsflow_views.all_history_refusals"
		stored   = "cqrsflow_history_v1.eventless"
		finished = "cqrsflow_meta.finished_jobs"
	)
	count := func(table, text string) (n int) {
		pool, err := s.App.Pool(ctx)
		if assert.NoError(t, err) {
			sql := fmt.Sprintf(`SELECT count(*) FROM %s t WHERE strpos(t::text, $1) > 0`, table)
			assert.NoError(t, pool.QueryRow(ctx, sql, text).Scan(&n))
		}

		return n
	}
	await := func(table, text string, want int) {
		t.Helper()
		require.Eventually(t, func() bool { return count(table, text) == want }, erasureTimeout, erasureTick,
			"%s does not have %d rows with %s", table, want, text)
	}

	client, err := cqrsflow.Client(s.App, quotingGuests)
	require.NoError(t, err)
	for id, name := range map[event.StreamID]string{"g-1": "Lovelace", "g-2": "Hopper", "g-3": "Noether"} {
		mustSend(ctx, t, s.App, quotingGuests, id, &hotelv1.Register{Name: name})
		_, err := client.Do(ctx, id, &hotelv1.Register{})
		require.ErrorContains(t, err, name)
		await(outcomes, name, 1)
		await(finished, name, 1)
	}

	receipt := mustErase(ctx, t, s.App, "g-1", personaldata.StatusComplete)
	assert.Subset(t, placesOf(receipt), []string{"rejections", "job-errors"})
	for _, table := range []string{outcomes, refusals, stored, finished} {
		assert.Zero(t, count(table, "Lovelace"), table)
		assert.Equal(t, 1, count(table, "Noether"), "%s must keep the texts of other streams", table)
	}

	// Nobody requests the receipt of a handler's erasure, so the next search of the role "project" finds it.
	mustSend(ctx, t, s.App, quotingGuests, "g-2", &hotelv1.Note{})
	await(outcomes, "Hopper", 0)
	s.restart(t, nil, parts...)
	await(stored, "Hopper", 0)
	await(finished, "Hopper", 0)

	// A rebuild reads the messages from Kafka again.
	_, err = processOf(t, s.App).Consumers.RebuildUnrecorded(ctx, operator.VersionRequest{Projection: "history"})
	require.NoError(t, err)
	await("(SELECT state FROM cqrsflow_meta.versions WHERE consumer = 'history' AND version = 2)", "active", 1)
	await(refusals, "hotel.v1.Register", 3)
	for _, view := range []string{outcomes, refusals} {
		assert.Zero(t, count(view, "Lovelace"), view)
		assert.Zero(t, count(view, "Hopper"), view)
		assert.Equal(t, 1, count(view, "Noether"), view)
	}
}
