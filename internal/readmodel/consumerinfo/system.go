package consumerinfo

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
	"github.com/cqrsflow/cqrsflow/topology"
)

// System contains the servers in which consumers keep their progress.
type System struct {
	Prefix string
	// Logs are the application's logs, by name.
	Logs map[string]*aggregates.Type
	// Client is for administrative requests. Kafka contains the options for further clients.
	Client *kgo.Client
	Kafka  []kgo.Opt
	// Pool is the connection to PostgreSQL of a running process. If it is nil, consumers connect to Database. Both are
	// nil if the settings lack PostgreSQL.
	Pool     *pg.DB
	Database *pg.Database
	// LogIDs contains the topic ID that valid checkpoints have, by partition (topology.Recovery.LogID). In a partition
	// without an entry, all checkpoints are valid.
	LogIDs map[event.Position][16]byte
	Logger *slog.Logger
}

// Admin returns the client for administrative requests.
func (s System) Admin() *kadm.Client { return kadm.NewClient(s.Client) }

// Topics returns the topics of a log.
func (s System) Topics(log string) topology.Topics { return topology.TopicsOf(s.Prefix, log) }

// CommitOffsets sets the offsets at which a consumer group without members continues.
func (s System) CommitOffsets(ctx context.Context, group string, next kadm.Offsets) error {
	const unknownLeaderEpoch = -1
	for _, o := range next.Sorted() {
		o.LeaderEpoch = unknownLeaderEpoch
		next[o.Topic][o.Partition] = o
	}

	if err := s.Admin().CommitAllOffsets(ctx, group, next); err != nil {
		return fmt.Errorf("%w: set the offsets of the group %s: %w", event.ErrUnavailable, group, err)
	}

	return nil
}
