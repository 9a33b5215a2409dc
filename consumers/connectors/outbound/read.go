package outbound

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/kafka/foreigntopic"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// followInterval is how often `outbound read --follow` looks for new records.
const followInterval = 250 * time.Millisecond

type outboundCmd struct {
	Read readCmd `cmd:"" help:"Print the committed records of an outbound topic as JSON Lines, partition by partition."`
}

type readCmd struct {
	Name     string           `arg:"" help:"Name of the outbound topic, or of its topic in Kafka."`
	Follow   bool             `short:"f" help:"Keep printing new records until interrupted."`
	Settings cmdline.Settings `embed:""`
}

func commands(*program.Program) []program.Command {
	return []program.Command{{
		Name:    "outbound",
		Group:   "Streams",
		Help:    "Read the records of outbound topics.",
		Grammar: &outboundCmd{Read: readCmd{Settings: cmdline.NewSettings("General", "Kafka")}},
	}}
}

func (c *readCmd) Run(env *cmdline.Env) error {
	spec, err := findSpec(env.Program, c.Name)
	if err != nil {
		return cmdline.UsageError{Err: err}
	}

	settings, err := c.Settings.Find(env, "outbound read", "kafka.brokers")
	if err != nil {
		return err
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()

	if _, err := foreigntopic.Describe(env.Ctx, client, spec.Topic, foreigntopic.Read); err != nil {
		return err
	}

	printer := &topicPrinter{spec: spec, client: client, next: map[int32]int64{}}
	for {
		err := printer.printNew(env.Ctx, env.Stdout)
		if !c.Follow || (err != nil && env.Ctx.Err() == nil) {
			return err
		}

		if backoff.Sleep(env.Ctx, followInterval) != nil {
			return nil // an interrupt is the normal end of --follow
		}
	}
}

// findSpec returns the outbound topic with this Name or Topic.
func findSpec(prog *program.Program, name string) (Spec, error) {
	var names []string
	for _, spec := range program.Items[Spec](prog) {
		if spec.Name == name || spec.Topic == name {
			return spec, nil
		}

		names = append(names, spec.Name)
	}

	return Spec{}, fmt.Errorf("this program has no outbound topic %q; it has %s", name, strings.Join(names, ", "))
}

// topicPrinter prints the records of an outbound topic.
type topicPrinter struct {
	spec   Spec
	client *kgo.Client
	// next contains the offset of the next record to print, by partition.
	next map[int32]int64
}

// printNew prints the records that have been committed since the last call.
func (p *topicPrinter) printNew(ctx context.Context, w io.Writer) error {
	topic := p.spec.Topic
	ends, err := kafkaclient.Complete(kadm.NewClient(p.client).ListCommittedOffsets(ctx, topic))
	if err != nil {
		return fmt.Errorf("%w: list the offsets of %s: %w", event.ErrUnavailable, topic, err)
	}

	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	printRecord := func(record *kgo.Record) error { return encoder.Encode(p.spec.printable(record)) }
	for _, partition := range slices.Sorted(maps.Keys(ends[topic])) {
		end := ends[topic][partition].Offset
		span := partitionlog.Span{Topic: topic, Partition: partition, From: p.next[partition], To: end}
		if err := partitionlog.Read(ctx, p.client, span, nil, printRecord); err != nil {
			return err
		}

		p.next[partition] = end
	}

	return nil
}

// printedRecord is a line of `outbound read`.
type printedRecord struct {
	Partition int32             `json:"partition"`
	Offset    int64             `json:"offset"`
	Key       any               `json:"key"`
	Value     any               `json:"value"`
	Headers   map[string]string `json:"headers"`
}

// printable returns a record in a form that people can read. The data of the Spec's CloudEvents is always JSON.
func (s Spec) printable(record *kgo.Record) printedRecord {
	printed := printedRecord{
		Partition: record.Partition,
		Offset:    record.Offset,
		Key:       printableBytes(record.Key),
		Value:     printableBytes(record.Value),
		Headers:   map[string]string{},
	}
	for _, header := range record.Headers {
		printed.Headers[header.Key] = string(header.Value)
	}

	value := record.Value
	if printed.Headers[headerContentType] == string(Protobuf) {
		value = s.protobufToJSON(printed.Headers[headerType], value)
	}
	if json.Valid(value) {
		printed.Value = json.RawMessage(value)
	}

	return printed
}

// protobufToJSON returns nil if no handler has data of this type, or if the value is not such a message.
func (s Spec) protobufToJSON(dataType string, value []byte) []byte {
	i := slices.IndexFunc(s.On, func(h Handler) bool { return h.data != nil && codec.Name(h.data) == dataType })
	if i < 0 {
		return nil
	}

	data := s.On[i].data.ProtoReflect().Type().New().Interface()
	if codec.Unmarshal(codec.ContentTypeProtobuf, value, data) != nil {
		return nil
	}

	text, _ := codec.JSON(data) // nil after an error
	return text
}

// printableBytes returns a value whose JSON is null, a string, or an object with the bytes in base64.
func printableBytes(data []byte) any {
	switch {
	case data == nil:
		return nil
	case utf8.Valid(data):
		return string(data)
	}

	return map[string][]byte{"base64": data}
}
