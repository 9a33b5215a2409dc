package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/topology"
)

// environment holds the topics and the directory of one benchmark. Its close method removes them.
type environment struct {
	run    Run
	kafka  []kgo.Opt
	prefix string
	typ    *aggregates.Type
	// topics are the processor's topics, and bare are the bare loop's topics. They are separate, so that neither side
	// reads the other's records.
	topics, bare topology.Topics
	client       *kgo.Client
	admin        *kadm.Client
	dir          string
	// created contains the topics of createTopics.
	created []string
}

// newEnvironment creates the topics and the temporary directory of a benchmark.
func (r Run) newEnvironment(
	ctx context.Context,
	kafka []kgo.Opt,
	typ *aggregates.Type,
	partitions int,
	replication int16,
) (*environment, error) {
	env, err := r.newEmptyEnvironment(kafka, Name("-"))
	if err != nil {
		return nil, err
	}

	env.typ = typ
	env.topics = topology.TopicsOf(env.prefix, typ.Name)
	env.bare = topology.TopicsOf(env.barePrefix(), typ.Name)
	topics := slices.Concat(env.topics.All(), env.bare.All())
	if err := env.createTopics(ctx, partitions, replication, topics...); err != nil {
		env.close()
		return nil, fmt.Errorf("%w: topics for the benchmark: %w", event.ErrUnavailable, err)
	}

	return env, nil
}

// newEmptyEnvironment returns an environment without topics. It owns all topics and groups with the prefix.
func (r Run) newEmptyEnvironment(kafka []kgo.Opt, prefix string) (*environment, error) {
	opts := append(slices.Clip(kafka),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond),
		kgo.MaxBufferedRecords(200_000),
	)
	cl, err := kafkaclient.New(opts...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	dir, err := os.MkdirTemp("", "cqrsflow-bench-")
	if err != nil {
		cl.Close()
		return nil, err
	}

	return &environment{run: r, kafka: kafka, prefix: prefix, client: cl, admin: kadm.NewClient(cl), dir: dir}, nil
}

// createTopics creates topics, and waits until they are usable.
func (env *environment) createTopics(ctx context.Context, partitions int, replication int16, topics ...string) error {
	env.created = append(env.created, topics...)
	_, err := kafkaclient.Complete(env.admin.CreateTopics(ctx, int32(partitions), replication, nil, topics...))
	if err != nil {
		return err
	}

	return env.awaitLeaders(ctx)
}

// awaitLeaders waits until every partition has a leader, which takes a moment after its topic was created.
func (env *environment) awaitLeaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		_, err := kafkaclient.Complete(env.admin.ListEndOffsets(ctx, env.created...))
		if err == nil {
			return nil
		}
		if backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

// barePrefix returns the prefix of the bare loop's topics and groups.
func (env *environment) barePrefix() string { return env.prefix + "-bare" }

// partitionCounts returns the number of partitions of each of the environment's topics. It avoids kadm, which may
// answer from a cache.
func (env *environment) partitionCounts(ctx context.Context) (map[string]int, error) {
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, env.client)
	if err != nil {
		return nil, fmt.Errorf("list the topics: %w", err)
	}

	counts := map[string]int{}
	for _, topic := range metadata.Topics {
		if topic.Topic != nil && strings.HasPrefix(*topic.Topic, env.prefix) {
			counts[*topic.Topic] = len(topic.Partitions)
		}
	}

	return counts, nil
}

// awaitDeletion waits until the environment's topics are gone, so that they do not slow down the next measurement.
func (env *environment) awaitDeletion(ctx context.Context) error {
	return backoff.Poll(ctx, pollInterval, func() (bool, error) {
		remaining, err := env.partitionCounts(ctx)
		return len(remaining) == 0, err
	})
}

// pollInterval is the pause between two checks of a condition on a server.
const pollInterval = 20 * time.Millisecond

// close removes the benchmark's topics, consumer groups and directory, even if the benchmark was interrupted.
func (env *environment) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	isForeign := func(name string) bool { return !strings.HasPrefix(name, env.prefix) }
	listed, err := env.partitionCounts(ctx)
	errs := []error{err}

	// The list may not contain the newest topics yet.
	topics := slices.AppendSeq(env.created, maps.Keys(listed))
	if len(topics) > 0 {
		slices.Sort(topics)
		resp, err := env.admin.DeleteTopics(ctx, slices.Compact(topics)...)
		err = errors.Join(err, resp.Error())
		if err == nil {
			err = env.awaitDeletion(ctx)
		}

		errs = append(errs, err)
	}

	listedGroups, err := env.admin.ListGroups(ctx)
	errs = append(errs, err)
	groups := slices.DeleteFunc(listedGroups.Groups(), isForeign)
	if len(groups) > 0 {
		_, err := env.admin.DeleteGroups(ctx, groups...)
		errs = append(errs, err)
	}

	if err := errors.Join(errs...); err != nil {
		env.run.Logger.Warn("cannot remove the benchmark's topics and groups", "prefix", env.prefix, "error", err)
	}

	env.client.Close()
	_ = os.RemoveAll(env.dir)
}
