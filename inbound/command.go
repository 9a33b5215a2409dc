package inbound

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/inbound/internal/engine"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
)

// inboundCmd groups the subcommands for inbound topics. Their dead letters belong to the subcommand dead-letters.
type inboundCmd struct {
	Status  statusCmd  `cmd:"" help:"Show the lag, the waiting records and the problems of inbound topics."`
	Resume  resumeCmd  `cmd:"" help:"Set the position at which reading continues, after a topic was recreated or its unread records have expired."`
	Forget  forgetCmd  `cmd:"" help:"Delete the progress, the waiting records and the dead letters of an inbound topic that was removed from the program."`
	Produce produceCmd `cmd:"" help:"Write a record to an inbound topic of a running dev."`
}

// subcommands implements app.Feature.Commands.
func subcommands(*app.Program) []app.Command {
	opsFlags := func() subcommand.OpsFlags {
		return subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}
	}

	return []app.Command{{
		Name:  "inbound",
		Group: "Operations",
		Help:  "Inspect and resume the foreign topics whose records become commands.",
		Grammar: &inboundCmd{
			Status:  statusCmd{OpsFlags: opsFlags()},
			Resume:  resumeCmd{OpsFlags: opsFlags()},
			Forget:  forgetCmd{OpsFlags: opsFlags()},
			Produce: produceCmd{Settings: subcommand.NewSettings("General")},
		},
	}}
}

// findSpec returns the inbound with the given name.
func findSpec(env *subcommand.Env, name string) (Spec, error) {
	for _, spec := range app.Items[Spec](env.Program) {
		if spec.Name == name {
			return spec, nil
		}
	}

	return Spec{}, unknownInbound(env, name)
}

func unknownInbound(env *subcommand.Env, name string) error {
	names := strings.Join(declaredNames(env.Program), ", ")
	return subcommand.UsageError{Err: fmt.Errorf("unknown inbound %q; there are %s", name, names)}
}

// findTopic returns the topic of the inbound with the given name, or the name itself if an inbound reads such a topic.
func findTopic(env *subcommand.Env, name string) (string, error) {
	spec, err := findSpec(env, name)
	isTopic := slices.ContainsFunc(app.Items[Spec](env.Program), func(s Spec) bool { return s.Topic == name })
	if err != nil && isTopic {
		return name, nil
	}

	return spec.Topic, err
}

type statusCmd struct {
	subcommand.OpsFlags
	Name string `arg:"" optional:"" help:"Show only this inbound topic, with its first dead letters and waiting records."`
}

func (c *statusCmd) Run(env *subcommand.Env) error {
	ops, err := c.Ops(env, "inbound status")
	if err != nil {
		return err
	}

	var all []api.Consumer
	if err := ops.Call(env.Ctx, http.MethodGet, statusPath, nil, nil, &all); err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(status api.Consumer) bool { return c.Name != "" && status.Name != c.Name })
	if len(all) == 0 {
		return unknownInbound(env, c.Name)
	}

	return c.Print(env, all, func(w io.Writer) {
		fmt.Fprintln(w, "INBOUND\tTOPIC\tLAG\tWAITING\tDEAD LETTERS\tSTATE")
		for _, status := range all {
			fmt.Fprintf(w, "%s\t%s\t%d\t%d\t%d\t%s\n", status.Name, cmp.Or(status.Topic, "-"), status.Lag,
				status.Inbound.Waiting, status.DeadLettered, stateOf(status))
			if c.Name != "" {
				printRecords(w, status.Inbound.Records)
			}
		}
	})
}

func stateOf(status api.Consumer) string {
	switch {
	case status.Topic == "":
		return "removed; `inbound forget " + status.Name + "` deletes its state"
	case status.Problem != "":
		return "stalled: " + status.Problem
	case !status.Running:
		return "no process reads it; start the role " + role
	default:
		return "running"
	}
}

func printRecords(w io.Writer, records []api.InboundRecord) {
	if len(records) == 0 {
		return
	}

	fmt.Fprintln(w, "\nRECORD\tKEY\tAT\tSTATE\tATTEMPTS\tSINCE\tREASON")
	for _, record := range records {
		state := "dead letter"
		if record.Waiting {
			state = "waiting"
		}

		fmt.Fprintf(w, "%d\t%s\t%d@%d\t%s\t%d\t%s\t%s\n", record.ID, cmp.Or(record.Key, "-"), record.Partition,
			record.Offset, state, record.Attempts, record.Since.Format(time.RFC3339), record.Reason)
	}
}

type resumeCmd struct {
	subcommand.OpsFlags
	Name string `arg:"" help:"Name of the inbound topic."`
	From string `required:"" placeholder:"start|end|TIME" help:"Where to continue: start for the oldest record, end for new records only, or a time such as 2026-01-31T09:00:00Z."`
	All  bool   `help:"Also move the positions of the partitions that are intact. This repeats or skips records."`
}

func (c *resumeCmd) Run(env *subcommand.Env) error {
	if _, err := findSpec(env, c.Name); err != nil {
		return err
	}

	ops, err := c.Ops(env, "inbound resume")
	if err != nil {
		return err
	}

	var moves []engine.Move
	if err := ops.Post(env.Ctx, resumePath, resumeRequest{Name: c.Name, From: c.From, All: c.All}, &moves); err != nil {
		return err
	}

	return c.Print(env, moves, func(w io.Writer) {
		fmt.Fprintln(w, "PARTITION\tWAS AT\tCONTINUES AT")
		for _, move := range moves {
			from := "-"
			if move.From != nil {
				from = fmt.Sprint(*move.From)
			}

			fmt.Fprintf(w, "%d\t%s\t%d\n", move.Partition, from, move.To)
		}
	})
}

type forgetCmd struct {
	subcommand.OpsFlags
	Name string `arg:"" help:"Name of the inbound topic, which must no longer be in the program."`
}

func (c *forgetCmd) Run(env *subcommand.Env) error {
	ops, err := c.Ops(env, "inbound forget")
	if err != nil {
		return err
	}

	var forgotten forgetRequest
	if err := ops.Post(env.Ctx, forgetPath, forgetRequest{Name: c.Name}, &forgotten); err != nil {
		return err
	}

	return c.Print(env, forgotten, func(w io.Writer) { fmt.Fprintf(w, "the state of %s is deleted\n", c.Name) })
}

// produceTimeout limits the wait for the embedded Kafka.
const produceTimeout = 10 * time.Second

type produceCmd struct {
	Name     string              `arg:"" help:"Name of the inbound topic, or of its topic in Kafka."`
	Value    string              `arg:"" help:"The record's value, or - to read it from the standard input, which may be empty."`
	Key      string              `help:"The record's key."`
	Header   map[string]string   `placeholder:"KEY=VALUE" mapsep:"none" help:"A header of the record. Can be repeated."`
	Settings subcommand.Settings `embed:""`
}

// Run writes only to the embedded Kafka, because the topic on real servers belongs to another team.
func (c *produceCmd) Run(env *subcommand.Env) error {
	topic, err := findTopic(env, c.Name)
	if err != nil {
		return err
	}

	settings, err := c.Settings.Load(env, false)
	if err != nil {
		return err
	}

	dev, err := devfile.Find(settings.General.Data)
	if err != nil {
		return fmt.Errorf("look for a running dev: %w", err)
	}
	if dev == nil {
		return subcommand.UsageError{Err: fmt.Errorf("no dev is running on %s (--data); this subcommand never writes "+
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

func (c *produceCmd) record(env *subcommand.Env, topic string) (_ *kgo.Record, err error) {
	record := &kgo.Record{Topic: topic, Value: []byte(c.Value)}
	if c.Value == "-" {
		if record.Value, err = io.ReadAll(env.Stdin); err != nil {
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
