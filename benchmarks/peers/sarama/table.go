package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/IBM/sarama"
	"github.com/syndtr/goleveldb/leveldb"
	"github.com/syndtr/goleveldb/leveldb/filter"
	"github.com/syndtr/goleveldb/leveldb/opt"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/setup"
	"github.com/cqrsflow/cqrsflow/benchmarks/peers/internal/shop"
)

// nextKey is the key of the offset up to which the store contains the topic. No order has this ID.
var nextKey = []byte("!next")

// table is the local copy of one partition of the compacted topic.
type table struct{ db *leveldb.DB }

// openTable opens the store, and adds the records that it lacks.
func openTable(client sarama.Client, topic string, partition int32, data string) *table {
	options := &opt.Options{WriteBuffer: 16 << 20, BlockCacheCapacity: 32 << 20, Filter: filter.NewBloomFilter(10)}
	dir := filepath.Join(data, fmt.Sprint(topic, ".", partition))
	t := &table{db: setup.Must(leveldb.OpenFile(dir, options))}

	next, _ := strconv.ParseInt(string(t.read(nextKey)), 10, 64) // 0 in a new store
	end := setup.Must(client.GetOffset(topic, partition, sarama.OffsetNewest))
	if next >= end {
		return t
	}

	consumer := setup.Must(sarama.NewConsumerFromClient(client))
	defer func() { setup.Check(consumer.Close()) }()
	records := setup.Must(consumer.ConsumePartition(topic, partition, next))
	defer func() { setup.Check(records.Close()) }()
	for next < end {
		m := <-records.Messages()
		setup.Check(t.db.Put(m.Key, m.Value, nil))
		next = m.Offset + 1
	}
	t.reached(end - 1)

	return t
}

func (t *table) close() { setup.Check(t.db.Close()) }

func (t *table) reached(offset int64) {
	setup.Check(t.db.Put(nextKey, strconv.AppendInt(nil, offset+1, 10), nil))
}

func (t *table) read(key []byte) []byte {
	value, err := t.db.Get(key, nil)
	if !errors.Is(err, leveldb.ErrNotFound) {
		setup.Check(err)
	}

	return value
}

func (t *table) get(id []byte) *shop.Order { return decode(string(id), t.read(id)) }

// put stores an order, and returns the value for the topic: five fields for each decision.
func (t *table) put(o *shop.Order) []byte {
	var b []byte
	for _, d := range o.Decisions {
		b = protowire.AppendVarint(b, uint64(d.Version))
		b = protowire.AppendString(b, d.Command)
		b = protowire.AppendString(b, d.Code)
		b = protowire.AppendString(b, shop.TypeOf(d.Event))
		b = protowire.AppendBytes(b, setup.Must(proto.Marshal(d.Event)))
	}
	setup.Check(t.db.Put([]byte(o.ID), b, nil))

	return b
}

func decode(id string, b []byte) *shop.Order {
	field := func() []byte {
		v, n := protowire.ConsumeBytes(b)
		b = b[n:]

		return v
	}

	o := &shop.Order{ID: id}
	for len(b) > 0 {
		version, n := protowire.ConsumeVarint(b)
		b = b[n:]
		command := field()
		code := field()
		eventType := field()
		data := field()
		o.Apply(shop.Decision{
			Version: int64(version), Command: string(command), Code: string(code),
			Event: setup.Must(shop.Decode(string(eventType), data)),
		})
	}

	return o
}
