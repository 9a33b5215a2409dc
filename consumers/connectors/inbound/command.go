package inbound

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// inboundCmd groups the subcommands that only inbound topics have.
type inboundCmd struct {
	Produce produceCmd `cmd:"" help:"Write a record to an inbound topic of a running dev."`
}

// subcommands implements program.CommandLineHooks.Commands.
func subcommands(*program.Program) []program.Command {
	return []program.Command{{
		Name:    "inbound",
		Group:   "Consumers",
		Help:    "Write test records to the foreign topics whose records become commands.",
		Grammar: &inboundCmd{Produce: produceCmd{Settings: cmdline.NewSettings("General")}},
	}}
}

// findSpec returns the inbound with the given name.
func findSpec(env *cmdline.Env, name string) (Spec, error) {
	for _, spec := range program.Items[Spec](env.Program) {
		if spec.Name == name {
			return spec, nil
		}
	}

	return Spec{}, unknownInbound(env, name)
}

func unknownInbound(env *cmdline.Env, name string) error {
	names := strings.Join(declaredNames(env.Program), ", ")
	return cmdline.UsageError{Err: fmt.Errorf("unknown inbound %q; there are %s", name, names)}
}

// findTopic returns the topic of the inbound with the given name, or the name itself if an inbound reads such a topic.
func findTopic(env *cmdline.Env, name string) (string, error) {
	spec, err := findSpec(env, name)
	isTopic := slices.ContainsFunc(program.Items[Spec](env.Program), func(s Spec) bool { return s.Topic == name })
	if err != nil && isTopic {
		return name, nil
	}

	return spec.Topic, err
}

// produceTimeout limits the wait for the embedded Kafka.
const produceTimeout = 10 * time.Second

type produceCmd struct {
	Name     string            `arg:"" help:"Name of the inbound topic, or of its topic in Kafka."`
	Value    string            `arg:"" help:"The record's value, or - to read it from the standard input, which may be empty."`
	Key      string            `help:"The record's key."`
	Header   map[string]string `placeholder:"KEY=VALUE" mapsep:"none" help:"A header of the record. Can be repeated."`
	Settings cmdline.Settings  `embed:""`
}

// Run writes only to the embedded Kafka, because the topic on real servers belongs to another team.
func (c *produceCmd) Run(env *cmdline.Env) error {
	topic, err := findTopic(env, c.Name)
	if err != nil {
		return err
	}

	settings, err := c.Settings.Load(env, false)
	if err != nil {
		return err
	}

	dev, err := datadir.FindDevFile(settings.General.Data)
	if err != nil {
		return fmt.Errorf("look for a running dev: %w", err)
	}
	if dev == nil {
		return cmdline.UsageError{Err: fmt.Errorf("no dev is running on %s (--data); this subcommand never writes "+
			"to a topic on real servers", settings.General.Data)}
	}

	record, err := c.record(env, topic)
	if err != nil {
		return err
	}

	client, err := kafkaclient.New(kgo.SeedBrokers(dev.Kafka))
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(env.Ctx, produceTimeout)
	defer cancel()
	if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
		return fmt.Errorf("%w: write to %s: %w", event.ErrUnavailable, topic, err)
	}

	fmt.Fprintf(env.Stdout, "written to %s/%d@%d\n", record.Topic, record.Partition, record.Offset)
	return nil
}

func (c *produceCmd) record(env *cmdline.Env, topic string) (_ *kgo.Record, err error) {
	record := &kgo.Record{Topic: topic, Value: []byte(c.Value)}
	if c.Value == "-" {
		if record.Value, err = bounded.ReadAll(env.Stdin, bounded.MiB); err != nil {
			return nil, fmt.Errorf("read the value: %w", err)
		}
	}

	if c.Key != "" {
		record.Key = []byte(c.Key)
	}

	for key, value := range c.Header {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}

	return record, nil
}
