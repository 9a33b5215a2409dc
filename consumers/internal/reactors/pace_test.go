package reactors

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestAReactorPausesOnlyIfThatGathersSagas(t *testing.T) {
	t.Parallel()
	const batches = 100

	// pauses counts the pauses after batches that end 10 ms apart. sagasOf returns the sagas of a batch's events.
	pauses := func(isAwaited bool, sagasOf func(batch int, followsPause bool) []int) (count int) {
		var p pacer
		var followsPause bool
		now := time.Unix(1e9, 0)
		for batch := range batches {
			for _, saga := range sagasOf(batch, followsPause) {
				p.add(strconv.Itoa(saga), isAwaited)
			}

			now = now.Add(10 * time.Millisecond)
			followsPause = p.pauseAfter(now, false)
			if followsPause {
				count++
			}
		}

		return count
	}

	oneSaga := func(int, bool) []int { return []int{1, 1} }
	assert.Zero(t, pauses(false, oneSaga))

	oneAfterTheOther := func(batch int, _ bool) []int { return []int{batch / 3} }
	assert.Equal(t, 1, pauses(false, oneAfterTheOther), "one probe")

	steadyTraffic := func(batch int, followsPause bool) []int {
		if followsPause {
			return []int{batch, -batch}
		}

		return []int{batch}
	}
	assert.Equal(t, batches-1, pauses(false, steadyTraffic))
	assert.Zero(t, pauses(true, steadyTraffic), "a caller waits")
}
