package reactors

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/testkit/logtest"
)

func TestAnInsertedCommandDoesNotChangeTheIDOfTheNextOne(t *testing.T) {
	idOfLast := func(types ...string) string {
		r := &Reactor{cfg: Config{
			Name: "purchases", Aggregates: logtest.Types(t, "order"), Targets: []string{"customer"}, MaxReactions: 1,
		}}
		r.cfg.React = func(*event.Recorded) (caused []Command, _ error) {
			for _, typ := range types {
				caused = append(caused, Command{To: event.Address{Aggregate: "customer", Stream: "c-1"}, Type: typ})
			}

			return caused, nil
		}

		var paid sourceEvent
		paid.Envelope = event.Envelope{
			Aggregate: "order", Stream: "o-1", Version: 1, Type: "order.v1.OrderPaid",
			ContentType: codec.ContentTypeProtobuf,
		}
		derived, err := r.deriveCommands(&paid)
		require.NoError(t, err)
		return derived[len(derived)-1].ID
	}

	assert.Equal(t, idOfLast("withdraw"), idOfLast("deposit", "withdraw"))
	assert.NotEqual(t, idOfLast("withdraw"), idOfLast("withdraw", "withdraw"))
}

func TestOnlyAReleaseMismatchIsSentAgainWithoutALimit(t *testing.T) {
	var r Reactor
	r.cfg.ResendAfter = 5 * time.Second
	letter := record.DeadLetter{Automatic: true, ReleaseMismatch: true, DeadLetteredAt: time.Unix(1_000_000, 0)}
	for failures, want := range map[int]time.Duration{1: 5 * time.Second, 6: 5 * time.Second, 999: 320 * time.Second} {
		letter.Cause.Failures = failures
		require.Equal(t, want, r.resendTime(letter).Sub(letter.DeadLetteredAt), "after %d failures", failures)
	}

	letter.ReleaseMismatch = false
	letter.Cause.Failures = maxAutomaticResends + 1
	require.Nil(t, r.resendTime(letter))
}
