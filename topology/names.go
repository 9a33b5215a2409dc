// Package topology manages the topics of every aggregate type on Kafka, with their partitions and settings. It also
// maps streams to partitions.
//
// Read names.go first, which names the topics. Then plan.go derives their settings, and verify.go compares them with
// the cluster.
//
// The package is part of cqrsflow's implementation. Applications should not import it, and its API is not supported.
package topology

import (
	"cmp"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// DefaultPrefix is the default prefix of the names of topics, groups and transactional IDs.
const DefaultPrefix = wire.DefaultPrefix

// Topics are the names of an aggregate type's topics. All have the same number of partitions.
type Topics struct {
	// Commands holds every command, in order.
	Commands string
	// Events is the event store.
	Events string
	// Outcomes holds one record per command with its outcome.
	Outcomes string
	// Snapshots holds the states of streams, and checkpoint markers. It is compacted.
	Snapshots string
	// DeadLetters holds the dead letters of reactors: references to events, and commands that failed. It also holds the
	// requests of operators to retry or drop them. It is compacted.
	DeadLetters string
}

// TopicsOf returns the names of an aggregate type's topics. An empty prefix means DefaultPrefix.
func TopicsOf(prefix, aggregate string) Topics {
	prefix = cmp.Or(prefix, DefaultPrefix)
	base := prefix + "." + aggregate + "."
	return Topics{
		Commands:    wire.CommandsTopic(prefix, aggregate),
		Events:      base + "events",
		Outcomes:    base + "outcomes",
		Snapshots:   base + "snapshots",
		DeadLetters: base + "dead-letters",
	}
}

// All returns the names in the order of the struct's fields.
func (t Topics) All() []string {
	return []string{t.Commands, t.Events, t.Outcomes, t.Snapshots, t.DeadLetters}
}

// PartitionOf returns the partition of a stream: Kafka's murmur2 of the key, as computed by Java's default partitioner
// and librdkafka's murmur2_random. partitions must be positive.
func PartitionOf[K ~string | ~[]byte](key K, partitions int32) int32 {
	return int32(murmur2([]byte(key))&0x7fffffff) % partitions
}

// murmur2 is Austin Appleby's MurmurHash2, 32 bits, with the seed that Kafka's clients share
// (org.apache.kafka.common.utils.Utils.murmur2).
func murmur2(data []byte) uint32 {
	const (
		seed       = 0x9747b28c
		multiplier = 0x5bd1e995
		shift      = 24
	)
	hash := uint32(seed) ^ uint32(len(data))
	for ; len(data) >= 4; data = data[4:] {
		word := uint32(data[0]) | uint32(data[1])<<8 | uint32(data[2])<<16 | uint32(data[3])<<24
		word *= multiplier
		word ^= word >> shift
		word *= multiplier
		hash *= multiplier
		hash ^= word
	}

	switch len(data) {
	case 3:
		hash ^= uint32(data[2]) << 16
		fallthrough
	case 2:
		hash ^= uint32(data[1]) << 8
		fallthrough
	case 1:
		hash ^= uint32(data[0])
		hash *= multiplier
	}

	hash ^= hash >> 13
	hash *= multiplier
	hash ^= hash >> 15
	return hash
}

// ProcessorGroup returns the name of the consumer group of the command processors.
func ProcessorGroup(prefix string) string { return prefix + ".processor" }
