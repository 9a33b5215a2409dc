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

// bed has the topics and the folder of one benchmark, which are removed afterwards.
type bed struct {
	run    Run
	kafka  []kgo.Opt
	prefix string
	typ    *aggregates.Type
	// topics are the processor's topics, and bare those of the bare loop, so that neither reads the other's records.
	topics, bare topology.Topics
	cl           *kgo.Client
	adm          *kadm.Client
	dir          string
}

func (r Run) lay(
	ctx context.Context,
	kafka []kgo.Opt,
	typ *aggregates.Type,
	partitions int,
	replication int16,
) (*bed, error) {
	b := &bed{run: r, kafka: kafka, prefix: Name("-"), typ: typ}
	b.topics, b.bare = topology.TopicsOf(b.prefix, typ.Name), topology.TopicsOf(b.barePrefix(), typ.Name)
	cl, err := kafkaclient.New(append(kafka[:len(kafka):len(kafka)], kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(200_000))...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", event.ErrConfig, err)
	}

	b.cl, b.adm = cl, kadm.NewClient(cl)
	resp, err := b.adm.CreateTopics(ctx, int32(partitions), replication, nil, b.all()...)
	if err == nil {
		err = resp.Error()
	}
	if err == nil {
		err = b.settled(ctx)
	}
	if err == nil {
		b.dir, err = os.MkdirTemp("", "cqrsflow-bench-")
	}

	if err != nil {
		b.close()
		return nil, fmt.Errorf("%w: topics for the benchmark: %w", event.ErrUnavailable, err)
	}

	return b, nil
}

// settled waits until every partition has a leader, which takes a moment after its topic was created.
func (b *bed) settled(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		ends, err := b.adm.ListEndOffsets(ctx, b.all()...)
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

func (b *bed) barePrefix() string { return b.prefix + "-bare" }

func (b *bed) all() []string { return slices.Concat(b.topics.All(), b.bare.All()) }

// close removes everything, even if the benchmark was interrupted.
func (b *bed) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	others := func(name string) bool { return !strings.HasPrefix(name, b.prefix) }
	there, err := b.adm.ListTopics(ctx)
	// The list may not have the newest topics yet.
	if ours := slices.DeleteFunc(append(there.Names(), b.all()...), others); len(ours) > 0 {
		slices.Sort(ours)
		resp, derr := b.adm.DeleteTopics(ctx, slices.Compact(ours)...)
		err = errors.Join(err, derr, resp.Error())
	}

	groups, gerr := b.adm.ListGroups(ctx)
	if ours := slices.DeleteFunc(groups.Groups(), others); len(ours) > 0 {
		_, derr := b.adm.DeleteGroups(ctx, ours...)
		gerr = errors.Join(gerr, derr)
	}

	if err = errors.Join(err, gerr); err != nil {
		b.run.Logger.Warn("removing the benchmark's topics and groups", "prefix", b.prefix, "error", err)
	}

	b.cl.Close()
	if b.dir != "" {
		_ = os.RemoveAll(b.dir)
	}
}
