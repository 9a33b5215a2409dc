package merge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/topictest"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

func newReader(topic *topictest.Topic) *Reader {
	return NewReader(topic.NewClient(), topictest.Name, topic.ID(), make([]foreigntopic.Position, 1))
}

func offsetsOf(r *Reader) (offsets []int64) {
	for _, at := range r.Positions() {
		offsets = append(offsets, at.Offset)
	}

	return offsets
}

// read returns the values of the next count records.
func read(t *testing.T, r *Reader, count int) (values []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(values) < count {
		if record := r.Next(); record != nil {
			values = append(values, strings.TrimSpace(string(record.Value)))
		} else if err := r.Fetch(ctx); err != nil {
			t.Fatalf("after %d of %d records: %v", len(values), count, err)
		}
	}

	return values
}

func TestKeysStayInOrderWhenTheyMove(t *testing.T) {
	t.Parallel()
	topic := topictest.New(t, 4)
	reader := newReader(topic)

	// The key's first record is behind a backlog that takes several fetches.
	began := time.Now().Add(-time.Hour)
	padding := strings.Repeat(" ", 2000)
	var want []string
	write := func(partition int32, value string) {
		at := began.Add(time.Duration(len(want)) * time.Millisecond)
		topic.Write(&kgo.Record{Partition: partition, Value: []byte(value + padding), Timestamp: at})
		want = append(want, value)
	}
	for n := range 1000 {
		write(3, fmt.Sprint("backlog ", n))
	}

	write(3, "first")
	got := read(t, reader, 1)
	topic.Grow(6)
	write(1, "second, in an old partition")
	write(5, "third, in a new partition")
	write(0, "fourth")
	got = append(got, read(t, reader, len(want)-1)...)
	if !slices.Equal(got, want) {
		t.Errorf("got a sequence that ends with %q, want %q", got[len(got)-5:], want[len(want)-5:])
	}

	if got, want := offsetsOf(reader), []int64{1, 1, 0, 1001, 0, 1}; !slices.Equal(got, want) {
		t.Errorf("got the offsets %v, want %v", got, want)
	}
}

func TestTakeOldest(t *testing.T) {
	now := time.Now()
	holding := func(round int64, at time.Time, value string) *partition {
		p := &partition{}
		p.add([]*kgo.Record{{Value: []byte(value), Timestamp: at}}, round, now.Add(time.Duration(round)))
		return p
	}
	for name, c := range map[string]struct {
		partitions []*partition
		want       string
	}{
		"the older of two":                 {[]*partition{holding(1, now, "a"), holding(1, now.Add(-1), "b")}, "b"},
		"not in the round of its fetch":    {[]*partition{holding(3, now, "a")}, ""},
		"not before the others are at end": {[]*partition{holding(1, now, "a"), {atEndIn: 1}}, ""},
		"after the others were at end":     {[]*partition{holding(1, now, "a"), {atEndIn: 2}}, "a"},
		"a future time counts as the fetch": {
			[]*partition{holding(2, now.Add(2), "a"), holding(1, now.Add(time.Hour), "b")}, "b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := ""
			if record := takeOldest(c.partitions, 3); record != nil {
				got = string(record.Value)
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestOnlyCommittedRecordsAreRead(t *testing.T) {
	t.Parallel()
	topic := topictest.New(t, 1)
	producer := topic.NewClient(kgo.TransactionalID("other-team"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		err := errors.Join(
			producer.BeginTransaction(),
			producer.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint("committed: ", commit))).FirstErr(),
			producer.EndTransaction(t.Context(), commit))
		if err != nil {
			t.Fatal(err)
		}
	}

	reader := newReader(topic)
	if got := read(t, reader, 1); got[0] != "committed: true" {
		t.Errorf("got %q, want the committed record", got)
	}
	if got := offsetsOf(reader)[0]; got != 4 {
		t.Errorf("got the offset %d, want 4, which is after both markers", got)
	}
}

func TestReaderNeverResets(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*topictest.Topic)
		want  error
	}{
		"expired records":   {func(topic *topictest.Topic) { topic.Expire(0, 1) }, ErrOutOfRange},
		"a recreated topic": {func(topic *topictest.Topic) { topic.Delete(); topic.Create(1) }, ErrReplaced},
		"a deleted topic":   {(*topictest.Topic).Delete, event.ErrConfig},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := topictest.New(t, 1)
			topic.Write(kgo.StringRecord("a"), kgo.StringRecord("b"))
			reader := newReader(topic)
			c.fault(topic)
			if err := reader.Fetch(t.Context()); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}
