package processor

import (
	"testing"
	"time"
)

// The batch size adapts to the number of bytes that the commands write, so that a transaction can be written in time.
func TestBatchesFitWhatTheyWrite(t *testing.T) {
	const most, bytes = 5000, 16 << 20
	for _, tc := range []struct {
		batch, commands, written int
		committed                bool
		want                     int
	}{
		{100, 100, 1 << 20, true, 200},
		{4000, 4000, 1 << 20, true, most},
		{100, 100, 1 << 20, false, 50},
		{1, 1, 1 << 20, false, 1},
		{5000, 80, 64 << 20, false, 20},
		{20, 20, 17 << 20, true, 18},
		{20, 20, 15 << 20, true, 40},
		{1, 1, 100 << 20, true, 1},
	} {
		w := &worker{p: &Processor{cfg: Config{BatchRecords: most, BatchBytes: bytes}}, batchLimit: tc.batch}
		w.output.commands = tc.commands
		w.output.bytes = tc.written
		w.resizeBatch(tc.committed)
		if w.batchLimit != tc.want {
			t.Errorf("%+v: got the batch limit %d", tc, w.batchLimit)
		}
	}
}

// Slow commands are committed in smaller batches, so that their outcomes do not wait for thousands of others.
func TestBatchesFitTheirTime(t *testing.T) {
	for _, tc := range []struct {
		commands int
		took     time.Duration
		want     int
	}{
		{5000, 200 * time.Millisecond, 5000},
		{1, 50 * time.Microsecond, 5000},
		{1, 50 * time.Millisecond, 200},
		{40, 200 * time.Millisecond, 80},
		{5000, 8 * time.Second, 250},
		{1, 2 * time.Second, 1},
	} {
		w := &worker{p: &Processor{cfg: Config{BatchRecords: 5000, BatchBytes: 1}}, batchLimit: 5000}
		w.output = batchOutput{commands: tc.commands, took: tc.took}
		w.resizeBatch(true)
		if w.batchLimit != tc.want {
			t.Errorf("%+v: got the batch limit %d", tc, w.batchLimit)
		}
	}
}
