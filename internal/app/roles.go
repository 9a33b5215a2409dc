package app

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
	"github.com/cqrsflow/cqrsflow/internal/app/deployment"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/producer/processor"
)

// startProcessor starts the role command.
func (p *Process) startProcessor(ctx context.Context) error {
	c := &p.Settings.Processor
	format, err := deployment.RecordFormat(ctx, p.Settings, p.Program.Logs)
	if err != nil {
		return err
	}

	cfg := processor.Config{
		Kafka:           p.Kafka,
		Prefix:          p.Settings.General.Prefix,
		Types:           p.Program.Logs,
		TopicIDs:        p.topicIDs,
		Dir:             filepath.Join(p.Settings.General.Data, datadir.Stores, p.Settings.General.Prefix),
		Instance:        c.Instance,
		SessionTimeout:  c.SessionTimeout,
		Workers:         c.Workers,
		BatchRecords:    c.BatchRecords,
		WindowCount:     c.WindowCount,
		WindowAge:       c.WindowAge,
		EventBytes:      int(c.EventBytes),
		RoundEvents:     c.RoundEvents,
		CacheBytes:      int(c.CacheBytes / 2),
		StoreCacheBytes: int64(c.CacheBytes / 2),
		Principals:      p.commandKeys,
		Reject:          c.Reject,
		Format:          format,
		Tracer:          p.Tracer,
		Logger:          p.Log,
		Hooks:           p.metrics.ProcessorHooks(p.Program.Names()),
	}
	if p.Policies != nil {
		cfg.Authorize = Authorizer{Policies: p.Policies}
	}

	proc, err := processor.NewProcessor(cfg)
	if err != nil {
		return err
	}

	p.Group.Go(lifecycle.Drain, "command processor", proc.Run)
	p.Ops.RegisterDependent(config.RoleCommand, func() (bool, string) {
		return processorReady(proc.Status())
	}, func() bool {
		parts, _, _ := proc.Status()
		return !slices.ContainsFunc(parts, func(part processor.Partition) bool {
			return part.Err != nil && !errors.Is(part.Err, event.ErrUnavailable)
		})
	})
	return nil
}

// processorReady reports whether every worker has joined the group and all assigned partitions serve.
func processorReady(parts []processor.Partition, joined bool, why error) (bool, string) {
	if !joined && why != nil {
		return false, "not in the group: " + why.Error()
	}
	if !joined {
		return false, "waiting for the group to assign partitions"
	}

	for _, part := range parts {
		if part.State != "serving" {
			why := fmt.Sprintf("%s/%d is %s", part.Aggregate, part.Number, part.State)
			if part.Err != nil {
				why += ": " + part.Err.Error()
			}

			return false, why
		}
	}

	return true, fmt.Sprintf("%d partitions", len(parts))
}

// startPublisher starts the publisher of commands. It is ready when outcomes are being read.
func (p *Process) startPublisher(ctx context.Context) error {
	p.publisherMu.Lock()
	defer p.publisherMu.Unlock()
	if p.publisher != nil {
		return nil
	}

	pub, err := producer.NewPublisher(ctx, producer.PublisherConfig{
		Kafka:      p.Kafka,
		Prefix:     p.Settings.General.Prefix,
		Aggregates: p.Program.Names(),
		OnWaitEnd: func(aggregate string, took time.Duration, err error) {
			p.metrics.ObserveCommand(aggregate, took, err)
			if err == nil {
				p.monitor.ObserveLatency(aggregate, took)
			}
		},
		OnOutcome: p.monitor.ObserveOutcome,
		Tracer:    p.Tracer,
		Logger:    p.Log,
	})
	if err != nil {
		return err
	}

	p.publisher = pub
	p.Ops.Register("publisher", func() (bool, string) {
		select {
		case <-pub.Ready():
			return true, ""
		default:
			return false, "outcomes are not being read yet"
		}
	})
	return nil
}

func (p *Process) closePublisher() error {
	p.publisherMu.Lock()
	defer p.publisherMu.Unlock()
	if p.publisher != nil {
		p.publisher.Close()
	}

	return nil
}
