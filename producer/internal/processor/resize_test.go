package processor

import "testing"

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
