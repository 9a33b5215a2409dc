package topology

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// RecoveriesTopic returns the name of the topic that stores each Recovery. It has one compacted
// partition, with a record for each partition of an aggregate type that was ever recovered. Recover creates it. While
// the topic does not exist, ReadRecoveries costs only one small request.
func RecoveriesTopic(prefix string) string {
	return cmp.Or(prefix, DefaultPrefix) + ".recoveries"
}

// recoveryFormat is the version of a Recovery's JSON. Readers reject later versions.
const recoveryFormat = 1

// Recovery describes the data losses of one partition of an aggregate type, and where its log continues. Its methods
// can be called on nil, which means that nothing was ever lost.
type Recovery struct {
	Format int `json:"format"`
	// Generation is the time of the partition's last recovery, in milliseconds since 1970. It is higher than the
	// generation of any earlier recovery. Data that was built in an earlier generation may contradict the log, and must
	// be built again.
	Generation int64 `json:"generation"`
	// Lost maps each topic that ever lost data to the generation that began with its last loss.
	Lost map[string]int64 `json:"lost"`
	// Restored is the generation that began with the restore of a backup, or 0 if the log was not restored.
	Restored int64 `json:"restored,omitempty"`
	// First is the start offset of the events topic at the time when its last loss was recovered.
	First int64 `json:"first,omitempty"`
	// Commands determines where deciding continues; nil if no commands were ever lost.
	Commands *CommandsLoss `json:"commands,omitempty"`
	// Begin contains the offsets at which the generation begins.
	Begin Beginning `json:"begin,omitzero"`
}

// Beginning contains the end offsets of a partition's events and outcomes at the end of a recovery or a restore. The
// events and the outcomes before these offsets need not match each other.
type Beginning struct {
	Events   int64 `json:"events"`
	Outcomes int64 `json:"outcomes"`
}

// Beginning returns r.Begin, or the zero value if r is nil.
func (r *Recovery) Beginning() Beginning {
	if r == nil {
		return Beginning{}
	}

	return r.Begin
}

// CommandsLoss describes a loss in the commands topic. After such a loss, Kafka assigns the offsets of the lost
// commands to new commands, so the two must be distinguished.
type CommandsLoss struct {
	// Next is the first offset of the commands topic to decide.
	Next int64 `json:"next"`
	// Events and Outcomes are the end offsets of the events topic and the outcomes topic at the time of the recovery.
	// The command offset in a record before these offsets may refer to a lost command.
	Events   int64 `json:"events"`
	Outcomes int64 `json:"outcomes"`
}

// CurrentGeneration returns the generation, or 0 if there was no loss.
func (r *Recovery) CurrentGeneration() int64 {
	if r == nil {
		return 0
	}

	return r.Generation
}

// LostAt returns the generation that began with the topic's last loss, or 0 if there was none.
func (r *Recovery) LostAt(topic string) int64 {
	if r == nil {
		return 0
	}

	return r.Lost[topic]
}

// FirstEvent returns the offset below which events may be missing, because an operator has accepted their loss.
func (r *Recovery) FirstEvent() int64 {
	if r == nil {
		return 0
	}

	return r.First
}

// LogID returns an ID that changes with each loss in the topic, so that positions from before a loss can be recognized.
// Without a loss, it is the topic's ID. After a loss, it is the first 16 bytes of the SHA-256 hash of the topic's ID
// and the generation (int64, big endian).
func (r *Recovery) LogID(topic string, id [16]byte) [16]byte {
	generation := r.LostAt(topic)
	if generation == 0 {
		return id
	}

	sum := sha256.Sum256(binary.BigEndian.AppendUint64(id[:], uint64(generation)))
	return [16]byte(sum[:16])
}

// Recoveries are the recoveries of all partitions, by "<aggregate>/<partition>".
type Recoveries map[string]*Recovery

// Of returns the recovery of a partition; nil if there was none.
func (r Recoveries) Of(aggregate string, partition int32) *Recovery {
	return r[recoveryKey(aggregate, partition)]
}

func recoveryKey(aggregate string, partition int32) string {
	return aggregate + "/" + strconv.Itoa(int(partition))
}

// ClearRecoveredOffsets removes the offsets that `restore` or `recover` has recorded for an aggregate type. Call it
// after deleting the type's topics, or the processor would skip the new commands below these offsets. The generations
// stay, because they must never decrease. The errors are those of [ReadRecoveries].
func ClearRecoveredOffsets(ctx context.Context, client *kgo.Client, prefix, aggregate string) error {
	recoveries, err := ReadRecoveries(ctx, client, prefix)
	if err != nil {
		return err
	}

	maps.DeleteFunc(recoveries, func(key string, _ *Recovery) bool { return !strings.HasPrefix(key, aggregate+"/") })
	for _, recovery := range recoveries {
		recovery.First = 0
		recovery.Begin = Beginning{}
		recovery.Commands = nil
	}

	records, err := recoveries.records(prefix)
	if err != nil {
		return err
	}

	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return fmt.Errorf("%w: clear the recovered offsets of %s: %w", event.ErrUnavailable, aggregate, err)
	}

	return nil
}

// records returns the records that store the recoveries, sorted by key.
func (r Recoveries) records(prefix string) ([]*kgo.Record, error) {
	var records []*kgo.Record
	for _, key := range slices.Sorted(maps.Keys(r)) {
		value, err := json.Marshal(r[key])
		if err != nil {
			return nil, fmt.Errorf("encode the recovery of %s: %w", key, err)
		}

		records = append(records, jsonRecord(RecoveriesTopic(prefix), key, value))
	}

	return records, nil
}

// ReadRecoveries reads the recoveries under the prefix. Errors wrap event.ErrUnavailable, event.ErrConfig if a later
// cqrsflow wrote the records, or event.ErrCorrupt if they cannot be decoded.
func ReadRecoveries(ctx context.Context, client *kgo.Client, prefix string) (Recoveries, error) {
	topic := RecoveriesTopic(prefix)
	fail := func(err error) (Recoveries, error) {
		for _, category := range []error{context.Canceled, event.ErrConfig, event.ErrCorrupt} {
			if errors.Is(err, category) {
				return nil, fmt.Errorf("recoveries in %s: %w", topic, err)
			}
		}

		return nil, fmt.Errorf("%w: recoveries in %s: %w", event.ErrUnavailable, topic, err)
	}
	exists, err := Exists(ctx, client, topic)
	if err != nil {
		return fail(err)
	}
	if !exists {
		return nil, nil
	}

	admin := kadm.NewClient(client)
	starts, err := kafkaclient.Complete(admin.ListStartOffsets(ctx, topic))
	if err != nil {
		return fail(err)
	}

	ends, err := kafkaclient.Complete(admin.ListEndOffsets(ctx, topic))
	if err != nil {
		return fail(err)
	}

	from, _ := starts.Lookup(topic, 0)
	to, _ := ends.Lookup(topic, 0)
	recoveries, err := readRecoveries(ctx, client, topic, from.Offset, to.Offset)
	if err != nil {
		return fail(err)
	}

	return recoveries, nil
}

// readRecoveries reads the offsets [from, to) of the recoveries topic. The last record of each key counts.
func readRecoveries(ctx context.Context, client *kgo.Client, topic string, from, to int64) (Recoveries, error) {
	recoveries := Recoveries{}
	span := partitionlog.Span{Topic: topic, From: from, To: to}
	err := partitionlog.Read(ctx, client, span, nil, func(rec *kgo.Record) error {
		if rec.Value == nil || string(rec.Key) == restoreKey {
			return nil
		}

		recovery := &Recovery{}
		if err := json.Unmarshal(rec.Value, recovery); err != nil {
			return fmt.Errorf("%w: the record %s at offset %d is not JSON: %w",
				event.ErrCorrupt, rec.Key, rec.Offset, err)
		}

		if recovery.Format > recoveryFormat {
			return fmt.Errorf(
				"%w: the record %s has format %d, which a later cqrsflow wrote; this one reads up to %d",
				event.ErrConfig, rec.Key, recovery.Format, recoveryFormat)
		}

		recoveries[string(rec.Key)] = recovery
		return nil
	})
	return recoveries, err
}

// Exists reports whether the topic exists. It queries the brokers instead of the client's cache, and does not create
// the topic.
func Exists(ctx context.Context, client *kgo.Client, topic string) (bool, error) {
	found, err := describe(ctx, client, topic)
	return len(found) > 0, err
}
