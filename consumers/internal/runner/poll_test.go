package runner

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

func TestManyDeadLettersAreReadLessOften(t *testing.T) {
	isDue := func(letters int, mode deadLetterMode, sinceRead time.Duration) bool {
		stored := make([]readmodel.DeadLetter, letters)
		for i := range stored {
			stored[i] = readmodel.DeadLetter{Stream: "o-1", Offset: int64(i), Attempts: 1}
		}

		w := &worker{runner: &Runner{cfg: Config{DeadLetterPollInterval: time.Minute}}}
		w.state.deadLetterMode = mode
		w.deadLetters.load(stored)
		w.deadLettersRead = time.Now().Add(-sinceRead)
		return w.isPollDue()
	}

	assert.True(t, isDue(5_000, modePolling, time.Minute))
	assert.False(t, isDue(50_000, modePolling, 9*time.Minute))
	assert.True(t, isDue(50_000, modePolling, 10*time.Minute))
	assert.True(t, isDue(50_000, modeDraining, time.Minute), "a retry must notice a drop as early as with few letters")
}
