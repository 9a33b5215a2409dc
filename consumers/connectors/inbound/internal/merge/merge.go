// Package merge reads all partitions of a topic as one sequence of committed records.
//
// Kafka orders only the records of one partition. When a topic gets more partitions, most keys move to another
// partition, so a consumer with a backlog can find the newer record of a key first. Kafka does not record when a
// producer began to use the new partitions. The only evidence of the order is the timestamps of the records.
//
// A Reader therefore always returns the oldest of the partitions' first unread records, like Kafka Streams (KIP-695).
// It works in rounds: each round requests the topic's metadata, and then fetches from its partitions. A record is
// returned only when, for every other partition, either an unread record is known, or a later round has found the
// partition at its end. Every record that was readable before the returned record has then been compared with it.
//
// The Reader sends its own fetch requests, because the consumer of the Kafka client does not report that a partition
// had nothing to fetch.
package merge

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// partition is the state of reading one partition.
type partition struct {
	number int32
	// unread contains the records that have been fetched, but not returned.
	unread []fetched
	// next is the offset of the next fetch.
	next int64
	// epoch is a leader epoch in which the partition has reached next. leaderEpoch is from the latest metadata.
	epoch, leaderEpoch int32
	// atEndIn is the last round that found no records after those that had been fetched.
	atEndIn int64
	// servedIn is the last round that has either advanced the partition or found it at its end.
	servedIn int64
	// unreadable is a batch that could not be decoded, and is being fetched a second time.
	unreadable []byte
}

// fetched is an unread record.
type fetched struct {
	record *kgo.Record
	round  int64
	// time is the record's timestamp, but not later than the fetch. A record from a wrong clock would otherwise block
	// its partition for as long as the other partitions receive records.
	time time.Time
}

// add appends the records that a round has fetched at the time now.
func (p *partition) add(records []*kgo.Record, round int64, now time.Time) {
	for _, record := range records {
		at := record.Timestamp
		if at.After(now) {
			at = now
		}

		p.unread = append(p.unread, fetched{record: record, round: round, time: at})
	}
}

// position returns the position of the first record that has not been returned.
func (p *partition) position() foreigntopic.Position {
	if len(p.unread) > 0 {
		return PositionOf(p.unread[0].record)
	}

	return foreigntopic.Position{Offset: p.next, Epoch: p.epoch}
}

// PositionOf returns the position at which reading continues with a record.
func PositionOf(record *kgo.Record) foreigntopic.Position {
	return foreigntopic.Position{Offset: record.Offset, Epoch: record.LeaderEpoch}
}

// takeOldest removes and returns the oldest unread record. It returns nil if there is none, or if a partition may have
// an older record that has not been fetched. round is the current round.
func takeOldest(partitions []*partition, round int64) *kgo.Record {
	var oldest *partition
	// The current round does not vouch for its own records: its metadata may lack a new partition.
	knownBefore := round
	for _, p := range partitions {
		switch {
		case len(p.unread) == 0:
			knownBefore = min(knownBefore, p.atEndIn)
		case oldest == nil || p.unread[0].time.Before(oldest.unread[0].time):
			oldest = p
		}
	}

	if oldest == nil || oldest.unread[0].round >= knownBefore {
		return nil
	}

	record := oldest.unread[0].record
	oldest.unread[0] = fetched{} // release the record's memory
	oldest.unread = oldest.unread[1:]
	return record
}
