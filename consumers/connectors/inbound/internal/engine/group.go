package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// A consumer group is named <prefix><groupInfix><inbound><groupSuffix>.
const (
	groupInfix  = ".inbound."
	groupSuffix = ".offsets"
)

func groupName(prefix, inbound string) string { return prefix + groupInfix + inbound + groupSuffix }

// group is the copy of an inbound's progress in a consumer group. The copy is written after PostgreSQL has committed
// the progress. So if the copy is newer than the progress, PostgreSQL has lost data.
type group struct {
	name    string
	offsets kadm.Offsets
	// groupMetadata is the newest metadata of the offsets. It is zero if another program has written them.
	groupMetadata
}

// groupMetadata is the metadata of each offset, as JSON (docs/format/inbound.md).
type groupMetadata struct {
	Revision int64  `json:"revision"`
	TopicID  []byte `json:"topicId"`
	Waiting  int    `json:"waiting"`
	Dead     int    `json:"dead"`
	// ReplayEnd is the entry of store.Progress.ReplayEnds for the offset's partition.
	ReplayEnd int64 `json:"replayEnd,omitempty"`
}

// newGroup returns the copy of a progress in a topic, for which the store has the given numbers of records.
func newGroup(name, topic string, progress store.Progress, waiting, dead int) group {
	g := group{name: name}
	g.groupMetadata = groupMetadata{
		Revision: progress.Revision,
		TopicID:  progress.TopicID[:],
		Waiting:  waiting,
		Dead:     dead,
	}
	for partition, at := range progress.Positions {
		ofPartition := g.groupMetadata
		ofPartition.ReplayEnd = progress.ReplayEndIn(partition)
		metadata, _ := json.Marshal(ofPartition) // numbers and bytes cannot fail to marshal
		g.offsets.Add(kadm.Offset{
			Topic:       topic,
			Partition:   int32(partition),
			At:          at.Offset,
			LeaderEpoch: at.Epoch,
			Metadata:    string(metadata),
		})
	}

	return g
}

// readGroup returns a group, which has no offsets if it does not exist.
func readGroup(ctx context.Context, client *kgo.Client, name string) (group, error) {
	g := group{name: name}
	fetched, err := kadm.NewClient(client).FetchOffsets(ctx, name)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return g, nil
	}
	if err == nil {
		err = fetched.Error()
	}
	if err != nil {
		return g, g.wrapError("read", err)
	}

	fetched.Each(func(o kadm.OffsetResponse) {
		if o.At < 0 {
			return
		}

		g.offsets.Add(o.Offset)
		var metadata groupMetadata
		if json.Unmarshal([]byte(o.Metadata), &metadata) == nil && metadata.Revision > g.Revision {
			g.groupMetadata = metadata
		}
	})
	return g, nil
}

// readGroups returns the groups of all inbounds that a system has had, except for the named inbounds.
func readGroups(ctx context.Context, client *kgo.Client, prefix string, except []string) ([]group, error) {
	listed, err := kadm.NewClient(client).ListGroups(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: list the consumer groups: %w", event.ErrUnavailable, err)
	}

	var groups []group
	for _, name := range listed.Groups() {
		inbound := strings.TrimSuffix(strings.TrimPrefix(name, prefix+groupInfix), groupSuffix)
		if name != groupName(prefix, inbound) || slices.Contains(except, inbound) {
			continue
		}

		g, err := readGroup(ctx, client, name)
		if err != nil {
			return nil, err
		}

		groups = append(groups, g)
	}

	return groups, nil
}

// write commits the offsets. Kafka deletes offsets that have not been committed for some days.
func (g group) write(ctx context.Context, client *kgo.Client) error {
	if len(g.offsets) == 0 {
		return nil
	}

	if err := kadm.NewClient(client).CommitAllOffsets(ctx, g.name, g.offsets); err != nil {
		return g.wrapError("write", err)
	}

	return nil
}

func (g group) wrapError(verb string, err error) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return fmt.Errorf("%w: this Kafka user lacks the permission Read on the consumer group %[2]s; ask for: "+
			"kafka-acls.sh --add --allow-principal User:NAME --operation Read --group %[2]s", event.ErrConfig, g.name)
	}

	return fmt.Errorf("%w: %s the offsets of the consumer group %s: %w", event.ErrUnavailable, verb, g.name, err)
}

// progressIn returns the group's progress in a topic. Its TopicID is zero if the group has no metadata.
func (g group) progressIn(topic string) store.Progress {
	var progress store.Progress
	copy(progress.TopicID[:], g.TopicID)
	for partition, offset := range g.offsets[topic] {
		for len(progress.Positions) <= int(partition) {
			progress.Positions = append(progress.Positions, foreigntopic.Position{Epoch: foreigntopic.NoEpoch})
			progress.ReplayEnds = append(progress.ReplayEnds, 0)
		}

		var metadata groupMetadata
		_ = json.Unmarshal([]byte(offset.Metadata), &metadata) // another program may have written the metadata
		progress.ReplayEnds[partition] = metadata.ReplayEnd

		progress.Positions[partition] = foreigntopic.Position{Offset: offset.At, Epoch: offset.LeaderEpoch}
	}

	return progress
}

// isNewerThan reports whether the group shows progress in the topic that the store lacks.
func (g group) isNewerThan(stored store.Progress, topic string) bool {
	if stored.Positions == nil {
		return len(g.offsets) > 0
	}
	if g.Revision != stored.Revision {
		return g.Revision > stored.Revision
	}

	for partition, offset := range g.offsets[topic] {
		if offset.At > stored.In(int(partition)).Offset {
			return true
		}
	}

	return false
}
