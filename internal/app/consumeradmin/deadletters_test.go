package consumeradmin

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/event"
)

// fixedConsumer reports the same number of dead letters for each retry and drop.
type fixedConsumer struct {
	Consumer
	count int
}

func (fixedConsumer) Name() string { return "payments" }

func (fixedConsumer) DeadLetters(context.Context) ([]DeadLetter, error) { return nil, nil }

func (c fixedConsumer) Retry(context.Context, DeadLetterRequest) (int, error) { return c.count, nil }

func (c fixedConsumer) Drop(context.Context, DeadLetterRequest) (int, error) { return c.count, nil }

func TestChangesOfDeadLettersAreLogged(t *testing.T) {
	t.Parallel()
	request := DeadLetterRequest{Consumer: "payments", Aggregate: "payout", Stream: "p-1"}
	for verb, change := range map[string]func(*Admin, context.Context, DeadLetterRequest) (DeadLetterResult, error){
		"retried": (*Admin).RetryDeadLetters,
		"dropped": (*Admin).dropDeadLetters,
	} {
		t.Run(verb, func(t *testing.T) {
			t.Parallel()
			var output strings.Builder
			log := slog.New(slog.NewTextHandler(&output, nil))

			_, err := change(&Admin{Log: log, Consumers: []Consumer{fixedConsumer{}}}, t.Context(), request)
			require.ErrorIs(t, err, event.ErrNotFound)
			assert.Empty(t, output.String())

			_, err = change(&Admin{Log: log, Consumers: []Consumer{fixedConsumer{count: 1}}}, t.Context(), request)
			require.NoError(t, err)
			assert.Contains(t, output.String(), `level=WARN msg="an operator has `+verb+` dead letters" `+
				`consumer=payments count=1 aggregate=payout stream=p-1`)
		})
	}
}
