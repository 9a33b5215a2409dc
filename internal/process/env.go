package process

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/trace"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/http/ops"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
)

// Env contains the components that all roles share. Its fields do not change.
type Env struct {
	*Host
	// URL is the address of the public port for clients on this machine. It is empty if the process has no public port.
	URL string

	// Ops serves the operations port: health checks, metrics and the requests of operators.
	Ops *ops.Server
	// AppMetrics is the application's own registry. It may be nil.
	AppMetrics prometheus.Registerer
	// TornTransactions counts the repairs of torn transactions by writer. The processor and the reactors share it.
	TornTransactions *prometheus.CounterVec
	// Tracer is nil if no traces are recorded.
	Tracer trace.Tracer

	// Kafka contains the options for creating Kafka clients.
	Kafka []kgo.Opt
	// Client is the shared Kafka client for administrative requests. It is nil if no role uses Kafka.
	Client *kgo.Client
	// Members removes dead processes from the consumer groups of this process.
	Members *deadmembers.Watcher
	// Self identifies this process in its consumer groups.
	Self deadmembers.Process
	// Isolated suspends work while this process is cut off from a server that other processes reach.
	Isolated *lifecycle.Switch
	// Failover restarts work that keeps data from PostgreSQL in memory.
	Failover *lifecycle.Switch

	Authorization
}

// Register adds metrics to the operations port. It also adds them to the application's registry, if there is one, until
// the process stops.
func (e *Env) Register(collectors ...prometheus.Collector) error {
	for _, collector := range collectors {
		e.Ops.Registry().MustRegister(collector)
		if e.AppMetrics == nil {
			continue
		}

		if err := e.AppMetrics.Register(collector); err != nil {
			return fmt.Errorf("%w: cqrsflow.Config.Metrics: %w; give each App a separate registry or label "+
				"(prometheus.WrapRegistererWith)", event.ErrConfig, err)
		}

		e.Group.Defer("metrics", func() { e.AppMetrics.Unregister(collector) })
	}

	return nil
}

// UnlessIsolated returns a function that runs work, but not while this process is cut off from a server that other
// processes reach. work must give up its partitions or leases when its context ends, and can be called again. It
// is also called again after a failover of PostgreSQL, so it must read its progress anew each time.
func (e *Env) UnlessIsolated(work func(context.Context) error) func(context.Context) error {
	restartable := func(ctx context.Context) error { return e.Failover.Run(ctx, work) }
	return func(ctx context.Context) error { return e.Isolated.Run(ctx, restartable) }
}

// CreateForeignTopic creates a topic for a Local process, which has no other team to create it.
func (e *Env) CreateForeignTopic(ctx context.Context, topic string, partitions int32) error {
	if e.SharesKafka {
		return fmt.Errorf("%w: the topic %s has no prefix, so it could belong to somebody else; use containers, or "+
			"set cqrsflowtest.Servers.Exclusive if only these tests use that Kafka", event.ErrConfig, topic)
	}

	return foreigntopic.CreateForDevelopment(ctx, e.Client, topic, partitions)
}
