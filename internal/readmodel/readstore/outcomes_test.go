package readstore_test

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/consumers/enginetest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
	"github.com/cqrsflow/cqrsflow/internal/testkit/shoptest"
)

// addMixedCommands adds commands and transactions of every shape for the orders a and b, until both are long. The
// offsets of the commands start again once, as after a loss of their topic.
func addMixedCommands(s *enginetest.Side) {
	shapes := []struct {
		// target is set for a transaction. streams has a letter for each event, and is empty for a refusal.
		target, streams string
		// isCut is set if the last event has been dropped.
		isCut bool
	}{
		{target: "a", streams: "b"},
		{streams: "a"},
		{streams: "aaa"},
		{},
		{target: "a", streams: "aba"},
		{target: "b", streams: "aab"},
		{streams: "aa", isCut: true},
		{target: "a", streams: "bb"},
		{target: "a", streams: "bab", isCut: true},
		{streams: "bb"},
	}
	versions := map[rune]event.Version{}
	const commands, lost = 160, 130
	for n := range int64(commands) {
		shape := shapes[int(n)%len(shapes)]
		id := fmt.Sprint("command-", n)
		offset := 2*(n%lost) + n/lost
		if shape.streams == "" {
			s.ApplyOutcome(wire.Outcome{
				Aggregate: "order", Stream: "a", CommandID: id, Kind: event.Rejected, Code: "no", Message: "No.",
				CommandOffset: offset, Offset: n, RecordedTime: day(0),
			})
		}

		for i, stream := range shape.streams {
			versions[stream]++
			e := event.Envelope{
				Boundary: "shop", Aggregate: "order", Stream: event.StreamID(string(stream)), Version: versions[stream],
				Type: fmt.Sprint("test.v1.Happened", i), RecordedTime: day(0).Add(time.Duration(n) * time.Second),
				CausationID: id, CorrelationID: "request", Principal: "user:ada", Origin: "order/c/1",
				Variant: "variant-of-" + string(stream), CommandOffset: offset, Offset: 10*n + int64(i),
				LastOfCommand: i == len(shape.streams)-1,
			}
			if shape.target != "" {
				e.Transaction.Type, e.Transaction.Aggregate = "test.v1.Move", "order"
				e.Transaction.Stream = event.StreamID(shape.target)
			}
			if !shape.isCut || !e.LastOfCommand {
				s.Apply("history", event.Recorded{Envelope: e})
			}
		}
	}
}

func TestThePagesOfCommandsHaveTheRowsOfTheView(t *testing.T) {
	s, pool := side(t)
	addMixedCommands(s)
	history := readstore.NewHistory(pool, nil, shoptest.Types()...)

	for _, stream := range []event.StreamID{"a", "b"} {
		rows, _ := pool.Query(t.Context(), `SELECT command_id FROM {views}.history_outcomes WHERE stream = $1
			ORDER BY command_offset DESC`, string(stream))
		ids, err := pgx.CollectRows(rows, pgx.RowTo[string])
		require.NoError(t, err)
		require.NotEmpty(t, ids)

		var want []wire.Outcome
		for _, id := range ids {
			outcome, err := history.Outcome(t.Context(), "order", stream, attemptOf(id), "") // this reads the view
			require.NoError(t, err)
			want = append(want, outcome)
		}

		for _, limit := range []int{1, 7, 200} {
			var got []wire.Outcome
			for before, more := int64(math.MaxInt64), true; more; before = got[len(got)-1].CommandOffset {
				var page []wire.Outcome
				page, more, err = history.Outcomes(t.Context(), "order", stream, nil, before, limit, "")
				require.NoError(t, err)
				require.Len(t, page, min(limit, len(want)-len(got)))
				got = append(got, page...)
			}

			assert.Equal(t, want, got, "stream %s, in pages of %d", stream, limit)
		}
	}

	s.Exec(`UPDATE cqrsflow_history_v1.events SET type = $1 WHERE stream = 'a' AND version = 1`, aggregates.DeletedType)
	ofDeleted, _, err := history.Outcomes(t.Context(), "order", "a", nil, math.MaxInt64, 100, "")
	require.NoError(t, err)
	assert.Empty(t, ofDeleted)
}
