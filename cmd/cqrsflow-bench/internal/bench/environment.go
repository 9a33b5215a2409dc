package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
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
}

// newEnvironment creates the topics and the temporary directory of a benchmark.
func (r Run) newEnvironment(
	ctx context.Context,
	kafka []kgo.Opt,
	typ *aggregates.Type,
	partitions int,
	replication int16,
) (*environment, error) {
	env := &environment{run: r, kafka: kafka, prefix: Name("-"), typ: typ}
	env.topics = topology.TopicsOf(env.prefix, typ.Name)
	env.bare = topology.TopicsOf(env.barePrefix(), typ.Name)
	opts := append(slices.Clip(kafka),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond),
		kgo.MaxBufferedRecords(200_000),
	)
	cl, err := kafkaclient.New(opts...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	env.client = cl
	env.admin = kadm.NewClient(cl)
	if err := env.create(ctx, partitions, replication); err != nil {
		env.close()
		return nil, fmt.Errorf("%w: topics for the benchmark: %w", event.ErrUnavailable, err)
	}

	return env, nil
}

// create creates the topics, waits until they are usable, and creates the temporary directory.
func (env *environment) create(ctx context.Context, partitions int, replication int16) error {
	resp, err := env.admin.CreateTopics(ctx, int32(partitions), replication, nil, env.allTopics()...)
	if err != nil {
		return err
	}

	if err := resp.Error(); err != nil {
		return err
	}

	if err := env.awaitLeaders(ctx); err != nil {
		return err
	}

	env.dir, err = os.MkdirTemp("", "cqrsflow-bench-")
	return err
}

// awaitLeaders waits until every partition has a leader, which takes a moment after its topic was created.
func (env *environment) awaitLeaders(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		ends, err := env.admin.ListEndOffsets(ctx, env.allTopics()...)
		if err == nil {
			err = ends.Error()
		}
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

func (env *environment) allTopics() []string { return slices.Concat(env.topics.All(), env.bare.All()) }

// close removes the benchmark's topics, consumer groups and directory, even if the benchmark was interrupted.
func (env *environment) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	isForeign := func(name string) bool { return !strings.HasPrefix(name, env.prefix) }
	listed, err := env.admin.ListTopics(ctx)
	errs := []error{err}

	// The list may not contain the newest topics yet.
	topics := slices.DeleteFunc(append(listed.Names(), env.allTopics()...), isForeign)
	if len(topics) > 0 {
		slices.Sort(topics)
		resp, err := env.admin.DeleteTopics(ctx, slices.Compact(topics)...)
		errs = append(errs, err, resp.Error())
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
	if env.dir != "" {
		_ = os.RemoveAll(env.dir)
	}
}
