package record

import "github.com/twmb/franz-go/pkg/kgo"

// SnapshotInvalidation returns the record that makes all earlier snapshots of a partition unusable. It counts only if
// it is written in a transaction. The partition must have no owner, and no local store.
func SnapshotInvalidation(snapshotsTopic string, partition int32) *kgo.Record {
	return &kgo.Record{Topic: snapshotsTopic, Partition: partition, Key: []byte(MarkerKey)}
}

// MarkerKey is the key of a partition's marker in its snapshots topic. A stream's key cannot begin with '!'.
const MarkerKey = "!checkpoint"
