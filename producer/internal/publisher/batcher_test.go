package publisher

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A command is sent at once after a quiet period. Commands that follow closely are sent in groups, in order.
func TestCommandsAreSentAtOnceOrInGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n batcher
		began := time.Now()
		var sent []time.Duration
		var order []int
		for i, at := range []time.Duration{0, 1, 2, 4, 6, 30, 50} { // ms
			time.Sleep(time.Until(began.Add(at * time.Millisecond)))
			n.send(minBatchInterval, func() {
				sent = append(sent, time.Since(began)/time.Millisecond)
				order = append(order, i)
			})
		}

		synctest.Wait()
		if want := []time.Duration{0, 5, 5, 5, 10, 30, 50}; !slices.Equal(sent, want) {
			t.Errorf("sent after %d ms, want %d", sent, want)
		}
		if !slices.IsSorted(order) {
			t.Errorf("sent in the order %v", order)
		}
	})
}

func TestSlowBrokersGetFewerBatches(t *testing.T) {
	for name, c := range map[string]struct {
		writeTime time.Duration
		waiting   int
		want      time.Duration
	}{
		"fast brokers":          {time.Millisecond, 30, minBatchInterval},
		"busy brokers":          {6 * time.Millisecond, 30, 18 * time.Millisecond},
		"after an outage":       {time.Minute, 30, maxBatchInterval},
		"one command at a time": {6 * time.Millisecond, 1, minBatchInterval},
	} {
		if got := batchInterval(c.writeTime, c.waiting); got != c.want {
			t.Errorf("%s: the interval is %v, want %v", name, got, c.want)
		}
	}
}
