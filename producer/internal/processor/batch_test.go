package processor

import (
	"encoding/binary"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
)

// A transaction that is too large for the broker, or takes too long, is retried with half of the commands. So a backlog
// cannot end in a batch that fails forever.
func TestABatchThatFailsIsHalved(t *testing.T) {
	const commands, most = 300, 40
	l := newTestEnv(t, 1)
	cl, err := kgo.NewClient(l.kafka...)
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var backlog []*kgo.Record
	for i := range commands {
		backlog = append(backlog, &kgo.Record{
			Topic: accountTopics.Commands,
			Key:   fmt.Appendf(nil, "s%d", i),
			Value: amount(1),
			Headers: []kgo.RecordHeader{
				{Key: "ce_id", Value: fmt.Appendf(nil, "c%d", i)},
				{Key: "ce_type", Value: []byte("account.v1.deposit")},
				{Key: "content-type", Value: []byte(record.JSON)},
			},
		})
	}

	if err := cl.ProduceSync(l.context(10*time.Second), backlog...).FirstErr(); err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	rejected := 0
	l.cluster.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		l.cluster.KeepControl()
		r := req.(*kmsg.ProduceRequest)
		if r.TransactionID == nil {
			return nil, nil, false
		}

		large := false
		for _, topic := range r.Topics {
			for _, p := range topic.Partitions {
				const recordCount = 57 // offset of the number of records in a batch, KIP-98
				large = large || len(p.Records) > recordCount+4 &&
					binary.BigEndian.Uint32(p.Records[recordCount:]) > most
			}
		}

		if !large {
			return nil, nil, false
		}

		mu.Lock()
		defer mu.Unlock()
		rejected++
		return produceFailure(r, kerr.MessageTooLarge), nil, true
	})
	// Without linger, and with many records at once, the client puts a whole transaction into one batch.
	l.startProcessor(func(c *Config) { c.Logger = quiet })
	p := l.publisher()
	o := l.do(p, command("s0", "deposit"), amount(1))
	if s := state(t, o); s.Balance != 2 {
		t.Errorf("balance %d, want 2", s.Balance)
	}

	mu.Lock()
	defer mu.Unlock()
	if rejected == 0 {
		t.Error("no batch was too large")
	}

	if n := len(l.committedRecords(accountTopics.Outcomes)); n != commands+1 {
		t.Errorf("%d outcomes, want %d", n, commands+1)
	}
}

// The session reports only one revocation until a transaction ends. A worker that loses partitions twice during one
// batch must notice the second loss as well, or it would keep a store that belongs to another worker.
func TestASecondRevocationDuringATransaction(t *testing.T) {
	l := newTestEnv(t, 3, kfake.BrokerConfigs(map[string]string{"group.initial.rebalance.delay.ms": "0"}))
	held := make(chan struct{})
	free := make(chan struct{})
	var once sync.Once
	typ := *l.typ
	typ.Codec = holding{typ.Codec, func() { once.Do(func() { close(held); <-free }) }}
	member := func(name string) *Processor {
		p, _ := l.startProcessor(func(c *Config) {
			c.Instance, c.Dir = name, t.TempDir()
			c.Types = []*aggregates.Type{&typ}
		})
		return p
	}
	first := member("first")
	poll.Until(t, "the first member serves all partitions", func() bool { return served(first) == 3 })
	pub := l.publisher()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.do(pub, command("s1", "deposit"), amount(1))
	}()
	<-held
	second := member("second")
	poll.Until(t, "the second member serves a partition", func() bool { return served(second) == 1 })
	third := member("third")
	poll.Until(t, "the third member serves a partition", func() bool { return served(third) == 1 })
	close(free)
	<-done
	poll.Until(t, "the first member has released its lost partitions", func() bool {
		parts, _, _ := first.Status()
		return len(parts) == 1
	})
}

// holding calls hold before it decodes a command.
type holding struct {
	aggregates.Codec
	hold func()
}

func (h holding) DecodeCommand(typ, content string, data []byte) (any, error) {
	h.hold()
	return h.Codec.DecodeCommand(typ, content, data)
}

// served returns the number of partitions that p serves.
func served(p *Processor) (n int) {
	parts, _, _ := p.Status()
	for _, part := range parts {
		if part.State == serving {
			n++
		}
	}

	return n
}
