package topology

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
)

// leaderPollInterval is the time between two checks for new topics.
const leaderPollInterval = 50 * time.Millisecond

// awaitLeaders waits until the brokers serve the new topics, because brokers create topics asynchronously.
func (t *Topology) awaitLeaders(ctx context.Context, created []string) error {
	if len(created) == 0 {
		return nil
	}

	deadline := time.Now().Add(stallTimeout)
	for {
		err := t.checkLeaders(ctx, created)
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%w: the brokers have created the topics %s but do not serve them after %v: %w",
				event.ErrUnavailable, strings.Join(created, ", "), stallTimeout, err)
		}

		if err := backoff.Sleep(ctx, leaderPollInterval); err != nil {
			return fmt.Errorf("wait for new topics: %w", err)
		}
	}
}

// checkLeaders returns an error unless every partition of the topics has a leader that serves it. The metadata is not
// enough, because it names a leader before that broker has created the partition's log.
func (t *Topology) checkLeaders(ctx context.Context, names []string) error {
	topics, err := describe(ctx, t.client, names...)
	if err != nil {
		return err
	}

	partitions := map[string][]int32{}
	for _, name := range names {
		found := topics[name]
		if found.partitions == 0 || found.leaderless > 0 {
			return fmt.Errorf("topic %s: %w", name, kerr.LeaderNotAvailable)
		}

		for number := range found.partitions {
			partitions[name] = append(partitions[name], number)
		}
	}

	_, err = t.listOffsets(ctx, partitions, latestTimestamp)
	return err
}
