//go:build full

// Package backup_test takes backups on a real Kafka while a saga is transferring money, and restores each backup.
package backup_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	schoolv1 "github.com/cqrsflow/cqrsflow/examples/school/v1"
	"github.com/cqrsflow/cqrsflow/integration/internal/faults"
	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/testkit/containers"
	"github.com/cqrsflow/cqrsflow/internal/testkit/poll"
	"github.com/cqrsflow/cqrsflow/internal/testkit/saga"
	producerserver "github.com/cqrsflow/cqrsflow/producer/server"
)

func TestMain(m *testing.M) {
	harness.Program = "github.com/cqrsflow/cqrsflow/integration/backup/saga"
	harness.Logs = harness.LogCounts{Partitioned: 1}
	containers.Main(m, containers.WithKafka())
	harness.Clean()
}

const purses = 40

// bank is a system with a publisher.
type bank struct {
	*harness.System
	t         *testing.T
	publisher *producerserver.Publisher
}

func connect(t *testing.T, s *harness.System) *bank {
	p, err := producerserver.NewPublisher(t.Context(), producerserver.PublisherConfig{
		Kafka:      []kgo.Opt{kgo.SeedBrokers(s.Brokers)},
		Prefix:     s.Prefix,
		Aggregates: []string{"purse"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return &bank{s, t, p}
}

// order is a command to a purse.
type order struct {
	id, purse string
	body      proto.Message
}

func (b *bank) do(o order) wire.Outcome {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
	defer cancel()
	data, _ := proto.Marshal(o.body)
	out, err := b.publisher.Do(ctx, wire.Command{
		ID:     o.id,
		Stream: event.StreamID(o.purse),
		Type:   codec.Name(o.body),
	}, "purse", record.Protobuf, data)
	if err != nil || out.Kind != event.Accepted {
		b.t.Errorf("%+v: got %+v, %v; want an accepted command", o, out, err)
	}

	return out
}

// checkSettled returns an error unless every transfer, except the transfer to the ghost, has been credited exactly
// once, and there are no other credits. It returns the IDs of all commands.
func (b *bank) checkSettled() (ids map[string]bool, err error) {
	topic := b.Topic("purse.events")
	client := b.Kafka(b.t)
	ends, err := kafkaclient.Complete(kadm.NewClient(client).ListCommittedOffsets(b.t.Context(), topic))
	ids = map[string]bool{}
	open := map[string]int{}
	sum := 0
	ends.Each(func(end kadm.ListedOffset) {
		err = errors.Join(err,
			partitionlog.Read(b.t.Context(), client, partitionlog.Span{
				Topic:     topic,
				Partition: end.Partition,
				To:        end.Offset,
			}, nil, func(r *kgo.Record) error {
				var e event.Envelope
				var transfer schoolv1.Transfer
				var credit schoolv1.Credited
				err := record.ParseEvent(r, "purse", nil, &e)
				ids[e.CausationID] = true
				switch e.Type {
				case codec.Name(&transfer):
					err = proto.Unmarshal(e.Data, &transfer)
					if transfer.To != "ghost" {
						open[e.Address().Origin(e.Version)]++
						sum -= int(transfer.Amount)
					}
				case codec.Name(&credit):
					err = proto.Unmarshal(e.Data, &credit)
					open[e.Origin]--
					sum += int(credit.Amount)
				}

				return err
			}))
	})
	for transfer, n := range open {
		if n != 0 {
			return nil, fmt.Errorf("%s has %d credits, and the sum is off by %d", transfer, 1-n, sum)
		}
	}

	if sum != 0 {
		return nil, fmt.Errorf("the sum is off by %d", sum)
	}

	return ids, err
}

func TestBackupsUnderLoad(t *testing.T) {
	backupsUnderLoad(t, 2)
}

func TestTwentyBackupsUnderLoad(t *testing.T) {
	backupsUnderLoad(t, 20)
}

func backupsUnderLoad(t *testing.T, backups int) {
	containers.Require(t)
	servers := harness.Servers{Brokers: containers.Kafka(t).Brokers[0]}
	dir := t.TempDir()
	live := harness.NewSystem(t, servers, "FAULTY=1")
	processors := []*harness.Role{live.Serve(t, "command"), live.Serve(t, "command")}
	reactor := live.Serve(t, "react")
	b := connect(t, live)
	harness.AwaitBalanced(t, processors...)
	for n := range purses {
		b.do(order{"open", strconv.Itoa(n), &schoolv1.OpenWallet{}})
	}

	// The credit to the ghost is rejected. It would be accepted if it were sent again, and its outcome expires.
	if _, last, err := b.publisher.Await(t.Context(), wire.Command{
		Stream: "0",
		Type:   "school.v1.Transfer",
	}, "purse", record.JSON, []byte(`{"to": "ghost", "amount": 5}`),
		transport.Until{Events: []string{"school.v1.Credited"}}); err != nil || last.Kind != event.Rejected {
		t.Fatalf("got %+v, %v; want a rejection", last, err)
	}

	b.do(order{"open", "ghost", &schoolv1.OpenWallet{}})
	admin := kadm.NewClient(live.Kafka(t))
	if ends, err := admin.ListEndOffsets(t.Context(), live.Topic("purse.outcomes")); err != nil {
		t.Fatal(err)
	} else if deleted, err := admin.DeleteRecords(t.Context(),
		ends.Offsets()); errors.Join(err, deleted.Error()) != nil {
		t.Fatal(err, deleted.Error())
	}

	done := []order{
		{"parks-event", "1", &schoolv1.Transfer{To: "2", Amount: saga.PoisonEventAmount}},
		{"parks-command", "2", &schoolv1.Transfer{To: "3", Amount: saga.PoisonCommandAmount}},
		{"no-event", "3", &schoolv1.OpenWallet{}},
	}
	for _, o := range done {
		b.do(o)
	}

	var mu sync.Mutex
	completed := func() int { mu.Lock(); defer mu.Unlock(); return len(done) }
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	random := faults.Random(t)
	for range 30 {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		callers.Go(func() {
			for ctx.Err() == nil {
				o := order{
					transport.NewCommandID(),
					strconv.Itoa(own.IntN(purses)),
					&schoolv1.Transfer{To: strconv.Itoa(own.IntN(purses)), Amount: 1 + own.Int32N(10)},
				}
				b.do(o)
				mu.Lock()
				done = append(done, o)
				mu.Unlock()
			}
		})
	}

	var before []int // how many commands had their response when each backup began
	for n := range backups {
		harness.AwaitMore(t, "the transfers go on", 100+random.Int64N(400), func() int64 { return int64(completed()) })
		frozen := map[int]*harness.Role{1: processors[0], 5: reactor}[n%8]
		signal := func(s syscall.Signal) {
			if frozen != nil {
				if err := syscall.Kill(frozen.PID(), s); err != nil {
					t.Fatal(err)
				}
			}
		}
		signal(syscall.SIGSTOP)
		before = append(before, completed())
		live.Must(t, "backup", dir)
		signal(syscall.SIGCONT)
	}

	stop()
	callers.Wait()
	for _, r := range append(processors, reactor) {
		if err := r.Kill9(); err != nil {
			t.Fatal(err)
		}
	}

	for n, completed := range before {
		partitions := []string{"3", "7", "1", "5"}[n%4]
		t.Run(fmt.Sprint("increment ", n+1), func(t *testing.T) {
			s := harness.NewSystemWithoutTopics(t, fmt.Sprint(live.Prefix, "-", n), servers)
			t.Log(s.Must(t, "restore", dir, "--increment", strconv.Itoa(n+1), "--partitions", partitions))
			s.ResumeAfterLoss(t)
			s.Serve(t, "command,react").AwaitReady(t)
			b := connect(t, s)
			var ids map[string]bool
			check := func() (err error) { ids, err = b.checkSettled(); return err }
			poll.Eventually(t, harness.Timeout, "what was owed is credited", check)
			for _, o := range done[:completed] {
				if !ids[o.id] && o.id != "no-event" {
					t.Fatalf("%+v had its response before the backup, but is missing", o)
				}
			}

			for _, o := range append(done[:3:3], done[completed-20:completed]...) {
				if !b.do(o).Replayed {
					t.Errorf("%+v was carried out again", o)
				}
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			for p := range 4 { // reactions keep their order, so what was wrongly owed comes before these
				if _, _, err := b.publisher.Await(ctx, wire.Command{
					Stream: event.StreamID(strconv.Itoa(p)),
					Type:   "school.v1.Transfer",
				}, "purse", record.JSON, []byte(`{"to": "9", "amount": 1}`),
					transport.Until{Events: []string{"school.v1.Credited"}}); err != nil {
					t.Fatal(err)
				}
			}

			poll.Eventually(t, 10*time.Second, "nothing has happened twice", check)
			if again := s.Must(t, "restore", dir, "--increment", strconv.Itoa(n+1), "--partitions",
				partitions); !strings.Contains(fmt.Sprint(again), "nothing has changed") {
				t.Errorf("a repeated restore must report that nothing has changed: %s", again)
			}
		})
	}
}
