package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/topology"
)

type deadLettersCmd struct {
	List  parkedListCmd  `cmd:"" help:"List the events that projections and reactors have parked."`
	Show  parkedShowCmd  `cmd:"" help:"Show the parked events of a stream, with their content in the log."`
	Retry parkedRetryCmd `cmd:"" help:"Retry parked events, in order, with the programs that are running now."`
	Drop  parkedDropCmd  `cmd:"" help:"Skip the event that has parked a stream, for one projection or reactor."`
}

func newDeadLettersCmd() deadLettersCmd {
	return deadLettersCmd{
		List: parkedListCmd{OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}},
		Show: parkedShowCmd{
			OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client", "Kafka")},
		},
		Retry: parkedRetryCmd{OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}},
		Drop:  parkedDropCmd{OpsFlags: subcommand.OpsFlags{Settings: subcommand.NewSettings("General", "Client")}},
	}
}

type parkedListCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" optional:"" help:"Only this projection or reactor."`
}

func (c *parkedListCmd) Run(e *subcommand.Env) error {
	api, err := c.Ops(e, "dead-letters list")
	if err != nil {
		return err
	}

	list, err := parked(e, api, func(p consumeradmin.DeadLetter) bool {
		return c.Projection == "" || c.Projection == p.Projection
	})
	if err != nil {
		return err
	}

	return c.Print(e, list, func(w io.Writer) {
		if len(list) == 0 {
			fmt.Fprintln(w, "nothing is parked")
			return
		}

		fmt.Fprintln(w, "PROJECTION\tSTREAM\tAT\tATTEMPTS\tSINCE\tREASON")
		for _, p := range list {
			reason := p.Reason
			if p.Retry {
				reason = "(to be retried) " + reason
			}

			fmt.Fprintf(w, "%s\t%s\t%d@%d\t%d\t%s\t%s\n", p.Projection, p.Stream.In(p.Aggregate), p.Partition,
				p.Offset, p.Attempts,
				p.DeadLetteredAt.Format("2006-01-02T15:04:05Z"), strings.ReplaceAll(reason, "\n", " "))
		}
	})
}

func parked(
	e *subcommand.Env,
	api subcommand.Client,
	keep func(consumeradmin.DeadLetter) bool,
) ([]consumeradmin.DeadLetter, error) {
	var all []consumeradmin.DeadLetter
	if err := api.Call(e.Ctx, http.MethodGet, "/dead-letters", nil, nil, &all); err != nil {
		return nil, err
	}

	list := []consumeradmin.DeadLetter{}
	for _, p := range all {
		if keep(p) {
			list = append(list, p)
		}
	}

	return list, nil
}

// parkedEvent is a parked event with its content in the log.
type parkedEvent struct {
	consumeradmin.DeadLetter
	ID   string          `json:"id,omitempty"`
	Type string          `json:"type,omitempty"`
	Time string          `json:"time,omitempty"`
	Data json.RawMessage `json:"data,omitempty"`
	// Bytes is the body if it cannot be decoded; Problem explains why.
	Bytes   []byte `json:"bytes,omitempty"`
	Problem string `json:"problem,omitempty"`
}

type parkedShowCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection or reactor."`
	Stream     string `arg:"" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
}

func (c *parkedShowCmd) Run(e *subcommand.Env) error {
	t, id, err := e.Target(c.Stream)
	if err != nil {
		return err
	}

	s, err := c.Settings.Find(e, "dead-letters show", "ops.url", "token", "kafka.brokers")
	if err != nil {
		return err
	}

	api := subcommand.Ops(s)
	list, err := parked(e, api, func(p consumeradmin.DeadLetter) bool {
		return p.Projection == c.Projection && p.Stream.In(p.Aggregate) == id
	})
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return fmt.Errorf("%w: no events of %s are parked by %s", event.ErrNotFound, c.Stream, c.Projection)
	}

	opts, err := s.Kafka.Options()
	if err != nil {
		return err
	}

	topic := topology.TopicsOf(s.General.Prefix, t.Log()).Events
	cl, err := kafkaclient.New(opts...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListCommittedOffsets(e.Ctx, topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return subcommand.FromKafka(fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err))
	}

	out := []parkedEvent{}
	for _, p := range list {
		if end, _ := ends.Lookup(topic, p.Partition); p.Offset >= end.Offset { // At would wait for it
			out = append(out,
				withEvent(e, p, event.Envelope{},
					fmt.Errorf("%w: %s/%d ends at offset %d", event.ErrNotFound, topic, p.Partition, end.Offset)))
			continue
		}

		recs, err := partitionlog.At(e.Ctx, opts, topic, p.Partition, []int64{p.Offset})
		if err != nil && !errors.Is(err, event.ErrCorrupt) {
			return err
		}

		var env event.Envelope
		if err == nil {
			err = record.ParseEvent(recs[0], t.Log(), nil, &env)
		}

		out = append(out, withEvent(e, p, env, err))
	}

	return c.Print(e, out, func(w io.Writer) {
		for _, p := range out {
			fmt.Fprintf(w, "%s\t%s\t%s\n", p.ID, p.Type, p.Time)
			fmt.Fprintf(w, "  parked\t%s, %d attempts: %s\n", p.DeadLetteredAt.Format("2006-01-02T15:04:05Z"),
				p.Attempts,
				p.Reason)
			switch {
			case p.Problem != "":
				fmt.Fprintf(w, "  body\t%q: %s\n", p.Bytes, p.Problem)
			default:
				fmt.Fprintf(w, "  body\t%s\n", p.Data)
			}
		}
	})
}

func withEvent(e *subcommand.Env, p consumeradmin.DeadLetter, env event.Envelope, err error) parkedEvent {
	out := parkedEvent{DeadLetter: p}
	if err != nil {
		out.Problem = err.Error()
		return out
	}

	out.ID = env.ID()
	out.Type = env.Type
	out.Time = env.Time.Format("2006-01-02T15:04:05.999999999Z07:00")
	t, _ := e.Program.Lookup(env.Aggregate) // the stream was asked for by its type
	body, err := t.Codec.DecodeEvent(&env)
	if err == nil {
		out.Data, err = t.Codec.JSON(body)
	}

	if err != nil {
		out.Bytes = bytes.Clone(env.Data)
		out.Problem = err.Error()
	}

	return out
}

type parkedRetryCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection or reactor."`
	Stream     string `arg:"" optional:"" help:"[TENANT/]AGGREGATE/ID; all streams if it is missing."`
}

func (c *parkedRetryCmd) Run(e *subcommand.Env) error {
	r := consumeradmin.DeadLetterRequest{Projection: c.Projection}
	if c.Stream != "" {
		t, id, err := e.Target(c.Stream)
		if err != nil {
			return err
		}

		r.Aggregate, r.Stream = t.Log(), id.Key()
	}

	api, err := c.Ops(e, "dead-letters retry")
	if err != nil {
		return err
	}

	return act(c.OpsFlags, e, api, "/dead-letters/retry", r, "%d events will be retried\n")
}

type parkedDropCmd struct {
	subcommand.OpsFlags
	Projection string `arg:"" help:"The projection or reactor."`
	Stream     string `arg:"" help:"[TENANT/]AGGREGATE/ID, such as order/o-1."`
}

func (c *parkedDropCmd) Run(e *subcommand.Env) error {
	t, id, err := e.Target(c.Stream)
	if err != nil {
		return err
	}

	api, err := c.Ops(e, "dead-letters drop")
	if err != nil {
		return err
	}

	return act(c.OpsFlags, e, api, "/dead-letters/drop", consumeradmin.DeadLetterRequest{
		Projection: c.Projection,
		Aggregate:  t.Log(),
		Stream:     id.Key(),
	}, "%d events dropped\n")
}

func act(
	f subcommand.OpsFlags,
	e *subcommand.Env,
	api subcommand.Client,
	path string,
	r consumeradmin.DeadLetterRequest,
	done string,
) error {
	var result consumeradmin.DeadLetterResult
	if err := api.Post(e.Ctx, path, r, &result); err != nil {
		return err
	}

	return f.Print(e, result, func(w io.Writer) { fmt.Fprintf(w, done, result.Events) })
}
