package engine

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/consumers/connectors/inbound/internal/store"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/topology"
)

// logLosses finds out when `cqrsflow recover` has last accepted a loss of events. It is safe for concurrent use.
type logLosses struct {
	client *kgo.Client
	prefix string

	mu sync.Mutex
	// last is valid while the recoveries topic ends at end. Reading that topic takes a new client.
	last, end int64
}

// lastLoss returns the generation that began with the last loss of events, or 0 if there was none. A switch to a
// standby cluster counts as a loss.
func (l *logLosses) lastLoss(ctx context.Context) (int64, error) {
	topic := topology.RecoveriesTopic(l.prefix)
	exists, err := topology.Exists(ctx, l.client, topic)
	if err != nil {
		return 0, fmt.Errorf("%w: look for the topic %s: %w", event.ErrUnavailable, topic, err)
	}
	if !exists {
		return 0, nil
	}

	listed, err := kadm.NewClient(l.client).ListEndOffsets(ctx, topic)
	ends, err := byPartition(listed, err, topic, 1)
	if err != nil {
		return 0, err
	}

	l.mu.Lock()
	last, end := l.last, l.end
	l.mu.Unlock()
	if end == ends[0].Offset {
		return last, nil
	}

	recoveries, err := topology.ReadRecoveries(ctx, l.client, l.prefix)
	if err != nil {
		return 0, err
	}

	last = 0
	for key, recovery := range recoveries {
		aggregate, _, _ := strings.Cut(key, "/")
		last = max(last, recovery.LostAt(topology.TopicsOf(l.prefix, aggregate).Events))
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.last, l.end = last, ends[0].Offset
	return last, nil
}

// StampForRestore returns the stamp of a progress that is restored from a backup. The restore has also replaced the
// events, so the progress supersedes everything that a former system with this prefix has left in Kafka.
func StampForRestore(ctx context.Context, client *kgo.Client, prefix string) (store.Stamp, error) {
	groups, err := readGroups(ctx, client, prefix, nil)
	if err != nil {
		return store.Stamp{}, err
	}

	stamp := store.Stamp{Revision: 1}
	for _, g := range groups {
		stamp.Revision = max(stamp.Revision, g.Revision+1)
	}

	losses := logLosses{client: client, prefix: prefix}
	stamp.LastLoss, err = losses.lastLoss(ctx)
	return stamp, err
}
