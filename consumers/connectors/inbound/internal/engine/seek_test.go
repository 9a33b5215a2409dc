//go:build integration || full

package engine

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const seekTime = "2020-01-01T00:00:00Z"

// These timestamps are relative to seekTime.
var (
	noTimestamp = time.UnixMilli(-1)
	older       = time.Date(2019, 1, 1, 0, 0, 0, 0, time.UTC)
	newer       = time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC)
	inTheFuture = time.Now().Add(time.Hour)
)

func (f *fixture) expectSeekTo(to string, want int64) {
	f.t.Helper()
	if got := f.seek(to).Moves[0].To; got != want {
		f.t.Errorf("got the offset %d, want %d", got, want)
	}
}

func TestSeekToATime(t *testing.T) {
	for name, c := range map[string]struct {
		timestamps []time.Time
		want       int64
		refusal    string
	}{
		"ascending":                    {timestamps: []time.Time{older, newer}, want: 1},
		"not ascending":                {timestamps: []time.Time{older, newer, older, newer}, want: 1},
		"none before an older record":  {timestamps: []time.Time{noTimestamp, older, newer}, want: 2},
		"none after a newer record":    {timestamps: []time.Time{older, newer, noTimestamp}, want: 1},
		"none at all":                  {timestamps: []time.Time{noTimestamp, noTimestamp}, refusal: "0@1 has no"},
		"none between older and newer": {timestamps: []time.Time{older, noTimestamp, newer}, refusal: "0@1 has no"},
		"a wrong clock":                {timestamps: []time.Time{inTheFuture, older}, refusal: "in the future"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, 1)
			for _, timestamp := range c.timestamps {
				f.Write(&kgo.Record{Timestamp: timestamp})
			}

			if c.refusal != "" {
				f.expectRefusal(seekTime, c.refusal)
			} else {
				f.expectSeekTo(seekTime, c.want)
			}
		})
	}
}

func TestSeekToATimeWithTransactions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	producer := f.NewClient(kgo.TransactionalID("other-team"))
	f.Write(&kgo.Record{Timestamp: older})
	f.must(producer.BeginTransaction())
	f.must(producer.ProduceSync(t.Context(), &kgo.Record{Timestamp: noTimestamp}).FirstErr())
	f.expectSeekTo(seekTime, 1) // before the open transaction

	f.must(producer.EndTransaction(t.Context(), kgo.TryCommit))
	f.expectRefusal(seekTime, "0@1 has no timestamp")
}

func TestSeekToATimeRefusesTimestampsInSeconds(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.Write(&kgo.Record{Timestamp: time.UnixMilli(time.Now().Unix())})

	f.expectRefusal(seekTime, "probably in seconds")
}

func TestInvalidOffsets(t *testing.T) {
	t.Parallel()
	f := newFixture(t, 1)
	f.write("a1")
	for to, want := range map[string]string{
		"0=2":     "can only continue at the offsets 0 to 1",
		"1=0":     "has no partition 1",
		"0=0,0=1": "twice",
		"0=0,":    "PARTITION=OFFSET",
		"last":    "it must be start, end, a date, or a time",
	} {
		f.expectRefusal(to, want)
	}
}
