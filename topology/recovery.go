package topology

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
)

// RecoveriesTopic returns the name of the topic with the recoveries of logs that lost data. It has one compacted
// partition, with a record for each partition of an aggregate type that was ever recovered. Recover creates it. Until
// then, looking for it is one small request.
func RecoveriesTopic(prefix string) string {
	if prefix == "" {
		prefix = DefaultPrefix
	}

	return prefix + ".recoveries"
}

// recoveryFormat is the version of a Recovery's JSON. Readers refuse later ones.
const recoveryFormat = 1

// Recovery describes how the log of one partition of an aggregate type counts after it has lost data. Its methods can
// be called on nil, which means that nothing was ever lost.
type Recovery struct {
	Format int `json:"format"`
	// Generation is when the partition was last recovered, in milliseconds since 1970, and higher than in any earlier
	// recovery. What was built from the log in an earlier generation may contradict it.
	Generation int64 `json:"generation"`
	// Lost is the generation that began with the last loss in each topic that ever lost data, by topic name.
	Lost map[string]int64 `json:"lost"`
	// First is the offset at which the events began when their last loss was accepted.
	First int64 `json:"first,omitempty"`
	// Commands determines where deciding continues; nil if no commands were ever lost.
	Commands *CommandsLoss `json:"commands,omitempty"`
}

// CommandsLoss distinguishes command offsets from before a loss of the commands topic from later ones.
type CommandsLoss struct {
	// Next is the first offset of the commands topic to decide.
	Next int64 `json:"next"`
	// Events and Outcomes are offsets in these topics. The command offsets in records before them are those of lost
	// commands.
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

// FirstEvent returns the offset up to which events may be missing at the beginning of the log, because that was
// accepted.
func (r *Recovery) FirstEvent() int64 {
	if r == nil {
		return 0
	}

	return r.First
}

// LogID returns an ID that changes with each loss in the topic, to recognise positions from before it. It is the
// topic's ID, or after a loss the first 16 bytes of SHA-256 over the ID and the generation (int64, big endian).
func (r *Recovery) LogID(topic string, id [16]byte) [16]byte {
	at := r.LostAt(topic)
	if at == 0 {
		return id
	}

	sum := sha256.Sum256(binary.BigEndian.AppendUint64(id[:], uint64(at)))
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

// ReadRecoveries reads the recoveries under the prefix. If there are any, it reads them with a short-lived client,
// which connects with opts. Errors wrap event.ErrUnavailable, event.ErrConfig if a later cqrsflow wrote the records, or
// event.ErrCorrupt if they cannot be decoded.
func ReadRecoveries(ctx context.Context, client *kgo.Client, opts []kgo.Opt, prefix string) (Recoveries, error) {
	topic := RecoveriesTopic(prefix)
	fail := func(err error) (Recoveries, error) {
		for _, is := range []error{context.Canceled, event.ErrConfig, event.ErrCorrupt} {
			if errors.Is(err, is) {
				return nil, fmt.Errorf("recoveries in %s: %w", topic, err)
			}
		}

		return nil, fmt.Errorf("%w: recoveries in %s: %w", event.ErrUnavailable, topic, err)
	}
	there, err := Exists(ctx, client, topic)
	if err != nil {
		return fail(err)
	}
	if !there {
		return nil, nil
	}

	adm := kadm.NewClient(client)
	starts, err := adm.ListStartOffsets(ctx, topic)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return fail(err)
	}

	ends, err := adm.ListEndOffsets(ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return fail(err)
	}

	from, _ := starts.Lookup(topic, 0)
	to, _ := ends.Lookup(topic, 0)
	out, err := readRecoveries(ctx, opts, topic, from.Offset, to.Offset)
	if err != nil {
		return fail(err)
	}

	return out, nil
}

func readRecoveries(ctx context.Context, opts []kgo.Opt, topic string, from, to int64) (Recoveries, error) {
	out := Recoveries{}
	err := partitionlog.Read(ctx, opts, partitionlog.Span{
		Topic: topic,
		From:  from,
		To:    to,
	}, nil, func(r *kgo.Record) error {
		if r.Value == nil || string(r.Key) == restoreKey {
			return nil
		}

		recovery := &Recovery{}
		if err := json.Unmarshal(r.Value, recovery); err != nil {
			return fmt.Errorf("%w: the record %s at offset %d is not JSON: %w", event.ErrCorrupt, r.Key, r.Offset, err)
		}

		if recovery.Format > recoveryFormat {
			return fmt.Errorf(
				"%w: the record %s has format %d, which a later cqrsflow wrote; this one reads up to %d",
				event.ErrConfig, r.Key, recovery.Format, recoveryFormat)
		}

		out[string(r.Key)] = recovery
		return nil
	})
	return out, err
}

// Exists reports whether the topic exists. It queries the brokers instead of the client's cache, and does not create
// the topic.
func Exists(ctx context.Context, client *kgo.Client, topic string) (bool, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = false
	t := kmsg.NewMetadataRequestTopic()
	t.Topic = kmsg.StringPtr(topic)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return false, err
	}

	for i := range resp.Topics {
		switch err := kerr.ErrorForCode(resp.Topics[i].ErrorCode); {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
			return false, nil
		case err != nil:
			return false, err
		}
	}

	return len(resp.Topics) > 0, nil
}
