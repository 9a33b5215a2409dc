package measure

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"iter"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"

	orderv1 "github.com/cqrsflow/cqrsflow/examples/shop/order/v1"
	typev1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/type/v1"
)

// The versions of an order, which are also the versions of its two events.
const (
	rejected = 0
	placed   = 1
	paid     = 2
)

const (
	// customers is the number of customers. The order with the number n belongs to the customer n % customers.
	customers = 20_000
	// orderTotal is the total of every order.
	orderTotal = "23.54"
)

// command places or pays an order.
type command struct {
	id string
	// order is "<series>-<number>", or a UUID that ends with the number.
	order  string
	number int
	// version is the version of the event that the command must produce, or rejected. Only payments are rejected.
	version int64
}

func newCommand(kind, series string, number int, version int64) command {
	return commandFor(kind, series+"-"+strconv.Itoa(number), number, version)
}

func commandFor(kind, order string, number int, version int64) command {
	return command{id: kind + "-" + order, order: order, number: number, version: version}
}

// newCommandWithUUID is like newCommand. The ID of the order looks random, but its last 32 bits are the number, from
// which verifyRows derives the customer.
func newCommandWithUUID(kind, series string, number int, version int64) command {
	hash := sha256.Sum256([]byte(series + "-" + strconv.Itoa(number)))
	binary.BigEndian.PutUint32(hash[12:], uint32(number))
	id := hex.EncodeToString(hash[:16])
	return commandFor(kind, id[:8]+"-"+id[8:12]+"-"+id[12:16]+"-"+id[16:20]+"-"+id[20:], number, version)
}

// workload describes a series of orders, each of which is placed and paid.
type workload struct {
	// events is the number of commands that must be accepted. It is rounded down to an even number.
	events int
	// paymentDelay is the number of orders that are placed between an order and its payment.
	paymentDelay int
	// hasMistakes adds payments that must be rejected: one in ten orders is paid too early, and one in ten twice.
	hasMistakes bool
	hasUUIDs    bool
}

func (w workload) commands(series string) iter.Seq[command] {
	newCommand := newCommand
	if w.hasUUIDs {
		newCommand = newCommandWithUUID
	}

	return func(yield func(command) bool) {
		orders := w.events / 2
		var step []command
		for next := range orders + w.paymentDelay {
			step = step[:0]
			if next < orders {
				if w.hasMistakes && next%10 == 3 {
					step = append(step, newCommand("early", series, next, rejected))
				}

				step = append(step, newCommand("place", series, next, placed))
			}
			if due := next - w.paymentDelay; due >= 0 {
				step = append(step, newCommand("pay", series, due, paid))
				if w.hasMistakes && due%10 == 7 {
					step = append(step, newCommand("twice", series, due, rejected))
				}
			}

			for _, c := range step {
				if !yield(c) {
					return
				}
			}
		}
	}
}

func customerID(customer int) string { return "c-" + strconv.Itoa(customer) }

func placeOrder(customer int) *orderv1.PlaceOrder {
	price := &typev1.Money{Amount: "11.77", Currency: "USD"}
	lines := []*orderv1.Line{{Sku: "cd-1", Name: "Kind of Blue", Quantity: 2, Price: price}}
	return &orderv1.PlaceOrder{Customer: customerID(customer), Lines: lines}
}

// placeBodies contains the message PlaceOrder of each customer. They are encoded in advance, because the publisher
// shares the cores with the measured program.
var placeBodies = sync.OnceValue(func() [][]byte {
	bodies := make([][]byte, customers)
	for i := range bodies {
		bodies[i], _ = proto.Marshal(placeOrder(i)) // is valid
	}

	return bodies
})

var (
	placeHeader       = kgo.RecordHeader{Key: "ce_type", Value: []byte("order.v1.PlaceOrder")}
	payHeader         = kgo.RecordHeader{Key: "ce_type", Value: []byte("order.v1.PayOrder")}
	contentTypeHeader = kgo.RecordHeader{Key: "content-type", Value: []byte("application/protobuf")}
)

func (c command) record() *kgo.Record {
	typeHeader, body := payHeader, []byte{}
	if c.version == placed {
		typeHeader = placeHeader
		body = placeBodies()[c.number%customers]
	}

	headers := []kgo.RecordHeader{{Key: "ce_id", Value: []byte(c.id)}, typeHeader, contentTypeHeader}
	return &kgo.Record{Key: []byte(c.order), Value: body, Headers: headers}
}

func (p *pipeline) openProducers() (err error) {
	common := []kgo.Opt{kgo.DefaultProduceTopic(p.commandsTopic), kgo.UnknownTopicRetries(-1)}
	if p.immediate, err = p.servers.newClient(append(common, kgo.ProducerLinger(0))...); err != nil {
		return err
	}

	p.batching, err = p.servers.newClient(append(common, kgo.ProducerLinger(5*time.Millisecond),
		kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.MaxBufferedRecords(100_000))...)
	return err
}

// newSeries returns a name for orders that do not exist yet.
func (p *pipeline) newSeries() string {
	p.series++
	return "s" + strconv.Itoa(p.series)
}

// send begins to publish a command. If that fails, the measurement fails.
func (p *pipeline) send(ctx context.Context, client *kgo.Client, c command) {
	switch c.version {
	case placed:
		p.placed++
	case paid:
		p.paid++
	}

	client.Produce(ctx, c.record(), func(_ *kgo.Record, err error) {
		if err != nil {
			p.fail(fmt.Errorf("publish a command: %w", err))
		}
	})
}

// publish publishes commands as fast as the brokers accept them.
func (p *pipeline) publish(ctx context.Context, commands iter.Seq[command]) error {
	for c := range commands {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		p.send(ctx, p.batching, c)
	}

	return p.batching.Flush(ctx)
}

// onePerPartition returns commands that place a new order in each partition.
func onePerPartition(series string, partitions int) []command {
	partitioner := kgo.StickyKeyPartitioner(nil).ForTopic("") // hashes keys as the default partitioner does
	var commands []command
	isCovered := map[int]bool{}
	for number := 0; len(commands) < partitions; number++ {
		c := newCommand("place", series, number, placed)
		if partition := partitioner.Partition(c.record(), partitions); !isCovered[partition] {
			isCovered[partition] = true
			commands = append(commands, c)
		}
	}

	return commands
}
