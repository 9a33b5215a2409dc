package app

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/kafka/deadmembers"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/process"
)

// kafkaOptions returns the options for all Kafka clients of the process.
func kafkaOptions(host *process.Host, self deadmembers.Process, members *deadmembers.Watcher) ([]kgo.Opt, error) {
	settings := host.Settings
	options, err := settings.Kafka.Options()
	if err != nil {
		return nil, err
	}

	if process.NeedsSetting(settings, "kafka.brokers") && !host.Local {
		brokers, err := kafkaclient.NewWatcher(options, host.Log)
		if err != nil {
			return nil, settings.InvalidValue("kafka.brokers", err)
		}

		host.Group.Go(lifecycle.Last, "dropped brokers", brokers.Run)
		options = slices.Concat(options, brokers.Options())
	}

	// Many components append to these options. Clip removes the spare capacity, so that each append makes a copy.
	return slices.Clip(slices.Concat(
		[]kgo.Opt{kafkaclient.WithLogger(host.Log)},
		options,
		[]kgo.Opt{kgo.ClientID(self.ClientID()), kgo.WithHooks(members)},
	)), nil
}

// connectKafka creates the Kafka client that the roles share for administrative requests. It returns nil if no role
// uses Kafka.
func connectKafka(host *process.Host, options []kgo.Opt, members *deadmembers.Watcher) (*kgo.Client, error) {
	if !process.NeedsSetting(host.Settings, "kafka.brokers") {
		return nil, nil
	}

	client, err := kafkaclient.New(options...)
	if err != nil {
		return nil, err
	}

	host.Group.Defer("Kafka connections", client.Close)
	host.Group.Go(lifecycle.Last, "members of consumer groups", func(ctx context.Context) error {
		return members.Run(ctx, client)
	})
	return client, nil
}
