package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/kafka/kafkaclient"
	"github.com/cqrsflow/cqrsflow/internal/kafka/partitionlog"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/schema/personal"
	"github.com/cqrsflow/cqrsflow/topology"
)

type deadLettersCmd struct {
	List  deadLettersListCmd  `cmd:"" help:"List the events and foreign records that consumers have dead-lettered."`
	Show  deadLettersShowCmd  `cmd:"" help:"Show the dead letters of a stream with their events, or the copy of a foreign record."`
	Retry deadLettersRetryCmd `cmd:"" help:"Retry dead letters in order, with the code that is currently deployed."`
	Apply deadLettersApplyCmd `cmd:"" help:"Retry dead letters of an inbound topic, and send each command in addition to a different one that was accepted for its record."`
	Drop  deadLettersDropCmd  `cmd:"" help:"Skip the event that blocks a stream for one consumer, or discard a foreign record."`
}

func newDeadLettersCmd(program *app.Program) deadLettersCmd {
	return deadLettersCmd{
		List:  deadLettersListCmd{OpsFlags: newOpsFlags()},
		Show:  deadLettersShowCmd{OpsFlags: newEventReaderFlags(program)},
		Retry: deadLettersRetryCmd{OpsFlags: newOpsFlags()},
		Apply: deadLettersApplyCmd{OpsFlags: newOpsFlags()},
		Drop:  deadLettersDropCmd{OpsFlags: newOpsFlags()},
	}
}

// deadLetterTimeLayout formats the time at which an event was dead-lettered.
const deadLetterTimeLayout = "2006-01-02T15:04:05Z"

type deadLettersListCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" optional:"" name:"consumer" help:"List only the dead letters of this consumer."`
}

func (c *deadLettersListCmd) Run(env *subcommand.Env) error {
	api, err := c.Ops(env, "dead-letters list")
	if err != nil {
		return err
	}

	letters, err := fetchDeadLetters(env, api, c.Consumer, func(letter consumeradmin.DeadLetter) bool {
		return c.Consumer == "" || c.Consumer == letter.Consumer
	})
	if err != nil {
		return err
	}

	return c.Print(env, letters, func(w io.Writer) {
		if len(letters) == 0 {
			fmt.Fprintln(w, "no dead letters")
			return
		}

		fmt.Fprintln(w, "CONSUMER\tSTREAM OR RECORD\tAT\tATTEMPTS\tSINCE\tREASON")
		for _, letter := range letters {
			reason := letter.Reason
			if letter.Retry {
				reason = "(to be retried) " + reason
			}

			reason = strings.ReplaceAll(reason, "\n", " ")
			since := letter.DeadLetteredAt.Format(deadLetterTimeLayout)
			fmt.Fprintf(w, "%s\t%s\t%d@%d\t%d\t%s\t%s\n",
				letter.Consumer, subjectOf(letter), letter.Partition, letter.Offset, letter.Attempts, since, reason)
		}
	})
}

// subjectOf returns the stream of a dead-lettered event, or the number and the key of a foreign record.
func subjectOf(letter consumeradmin.DeadLetter) string {
	if letter.Record != 0 {
		return fmt.Sprintf(`record %d, key "%s"`, letter.Record, letter.Key)
	}

	return letter.Stream.In(letter.Aggregate).String()
}

// fetchDeadLetters returns the dead letters for which keep returns true. The result is never nil on success. It fails
// if consumer is neither empty nor the name of a consumer.
func fetchDeadLetters(
	env *subcommand.Env,
	api subcommand.Client,
	consumer string,
	keep func(consumeradmin.DeadLetter) bool,
) ([]consumeradmin.DeadLetter, error) {
	var all []consumeradmin.DeadLetter
	query := url.Values{"consumer": {consumer}}
	if err := api.Call(env.Ctx, http.MethodGet, "/dead-letters", query, nil, &all); err != nil {
		return nil, err
	}

	letters := []consumeradmin.DeadLetter{}
	for _, letter := range all {
		if keep(letter) {
			letters = append(letters, letter)
		}
	}

	return letters, nil
}

// deadLetterEvent is a dead letter together with the content of its event.
type deadLetterEvent struct {
	consumeradmin.DeadLetter
	ID   string          `json:"id,omitempty"`
	Type string          `json:"type,omitempty"`
	Time string          `json:"time,omitempty"`
	Data json.RawMessage `json:"data,omitempty"`
	// Bytes is the raw body if the body cannot be decoded. Problem explains why the event cannot be read or decoded.
	Bytes   []byte `json:"bytes,omitempty"`
	Problem string `json:"problem,omitempty"`
}

type deadLettersShowCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" name:"stream-or-number" help:"[TENANT/]AGGREGATE/ID, such as order/o-1. For an inbound topic, the number of a record."`
}

func (c *deadLettersShowCmd) Run(env *subcommand.Env) error {
	if selectsRecords(env, c.Consumer, c.Stream) {
		return c.showRecord(env)
	}

	aggregate, address, err := env.Target(c.Stream)
	if err != nil {
		return err
	}

	settings, err := c.Settings.Find(env, "dead-letters show", "ops.url", "token", "kafka.brokers")
	if err != nil {
		return err
	}

	api := subcommand.Ops(settings)
	letters, err := fetchDeadLetters(env, api, c.Consumer, func(letter consumeradmin.DeadLetter) bool {
		return letter.Consumer == c.Consumer && letter.Stream.In(letter.Aggregate) == address
	})
	if err != nil {
		return err
	}
	if len(letters) == 0 {
		return fmt.Errorf("%w: stream %s has no dead letters in %s", event.ErrNotFound, c.Stream, c.Consumer)
	}

	events, err := readDeadLetterEvents(env, settings, aggregate.Log(), letters)
	if err != nil {
		return err
	}

	return c.Print(env, events, func(w io.Writer) {
		for _, letter := range events {
			since := letter.DeadLetteredAt.Format(deadLetterTimeLayout)
			id := letter.ID
			if id != "" && address.Tenant != "" { // The ID of an event is unique only within its tenant.
				id = address.Tenant + "/" + address.Aggregate + "/" + id
			}

			fmt.Fprintf(w, "%s\t%s\t%s\n", id, letter.Type, letter.Time)
			fmt.Fprintf(w, "  dead-lettered\t%s, %s: %s\n", since, countOf(letter.Attempts, "attempt"), letter.Reason)
			if letter.Problem != "" {
				fmt.Fprintf(w, "  body\t%q: %s\n", letter.Bytes, letter.Problem)
			} else {
				fmt.Fprintf(w, "  body\t%s\n", letter.Data)
			}
		}
	})
}

// readDeadLetterEvents reads the events of dead letters from Kafka. logName is the aggregate type or boundary whose
// topic contains the events. A missing or corrupt event is not an error. It is reported in the Problem field of its
// result.
func readDeadLetterEvents(
	env *subcommand.Env,
	settings *config.Settings,
	logName string,
	letters []consumeradmin.DeadLetter,
) ([]deadLetterEvent, error) {
	opts, err := settings.Kafka.Options()
	if err != nil {
		return nil, err
	}

	client, err := kafkaclient.New(opts...)
	if err != nil {
		return nil, err
	}
	defer client.Close()

	topic := topology.TopicsOf(settings.General.Prefix, logName).Events
	ends, err := kadm.NewClient(client).ListCommittedOffsets(env.Ctx, topic)
	if err == nil {
		err = ends.Error()
	}

	if err != nil {
		err = fmt.Errorf("%w: list the ends of %s: %w", event.ErrUnavailable, topic, err)
		return nil, subcommand.WithKafkaHint(err)
	}

	cipher, release := env.Program.OpenCipherIfConfigured(settings)
	defer release()

	events := []deadLetterEvent{}
	for _, letter := range letters {
		// partitionlog.At would wait for an offset beyond the end of the partition.
		if end, _ := ends.Lookup(topic, letter.Partition); letter.Offset >= end.Offset {
			err := fmt.Errorf("%w: %s/%d ends at offset %d", event.ErrNotFound, topic, letter.Partition, end.Offset)
			events = append(events, deadLetterEvent{DeadLetter: letter, Problem: err.Error()})
			continue
		}

		records, err := partitionlog.At(env.Ctx, opts, topic, letter.Partition, []int64{letter.Offset})
		if errors.Is(err, event.ErrCorrupt) {
			events = append(events, deadLetterEvent{DeadLetter: letter, Problem: err.Error()})
			continue
		}

		if err != nil {
			return nil, err
		}

		var envelope event.Envelope
		if err := record.ParseEvent(records[0], logName, nil, &envelope); err != nil {
			events = append(events, deadLetterEvent{DeadLetter: letter, Problem: err.Error()})
			continue
		}

		events = append(events, decodeDeadLetterEvent(env, cipher, letter, envelope))
	}

	return events, nil
}

// decodeDeadLetterEvent combines a dead letter with its event, and converts the event's body to JSON if possible.
func decodeDeadLetterEvent(
	env *subcommand.Env,
	cipher personal.Cipher,
	letter consumeradmin.DeadLetter,
	envelope event.Envelope,
) deadLetterEvent {
	result := deadLetterEvent{
		DeadLetter: letter,
		ID:         envelope.ID(),
		Type:       envelope.Type,
		Time:       envelope.Time.Format(time.RFC3339Nano),
	}

	if err := personal.Decrypt(env.Ctx, cipher, &envelope); err != nil {
		result.Bytes = bytes.Clone(envelope.Data)
		result.Problem = err.Error()
		return result
	}

	// The lookup cannot fail: the aggregate type was checked when the stream argument was parsed.
	aggregate, _ := env.Program.Lookup(envelope.Aggregate)
	body, err := aggregate.Codec.DecodeEvent(&envelope)
	if err == nil {
		result.Data, err = aggregate.Codec.JSON(body)
	}

	if err != nil {
		result.Bytes = bytes.Clone(envelope.Data)
		result.Problem = err.Error()
	}

	return result
}

type deadLettersRetryCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" optional:"" name:"stream-or-number" help:"[TENANT/]AGGREGATE/ID or, for an inbound topic, the number of a record. Defaults to all."`
}

func (c *deadLettersRetryCmd) Run(env *subcommand.Env) error {
	if selectsRecords(env, c.Consumer, c.Stream) {
		selector := cmp.Or(c.Stream, "all")
		return changeRecords(c.OpsFlags, env, "retry", c.Consumer, selector, "will be retried")
	}

	request := consumeradmin.DeadLetterRequest{Consumer: c.Consumer}
	if c.Stream != "" {
		aggregate, address, err := env.Target(c.Stream)
		if err != nil {
			return err
		}

		request.Aggregate = aggregate.Log()
		request.Stream = address.Key()
	}

	api, err := c.Ops(env, "dead-letters retry")
	if err != nil {
		return err
	}

	return postDeadLetterRequest(c.OpsFlags, env, api, "/dead-letters/retry", request, "will be retried")
}

type deadLettersDropCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" name:"stream-or-number-or-all" help:"[TENANT/]AGGREGATE/ID, such as order/o-1. For an inbound topic, the number of a record, or 'all' for all dead letters."`
}

func (c *deadLettersDropCmd) Run(env *subcommand.Env) error {
	if selectsRecords(env, c.Consumer, c.Stream) {
		return changeRecords(c.OpsFlags, env, "drop", c.Consumer, c.Stream, "dropped")
	}

	aggregate, address, err := env.Target(c.Stream)
	if err != nil {
		return err
	}

	api, err := c.Ops(env, "dead-letters drop")
	if err != nil {
		return err
	}

	request := consumeradmin.DeadLetterRequest{
		Consumer:  c.Consumer,
		Aggregate: aggregate.Log(),
		Stream:    address.Key(),
	}
	return postDeadLetterRequest(c.OpsFlags, env, api, "/dead-letters/drop", request, "dropped")
}

// postDeadLetterRequest sends a request to the operations port, and prints the number of affected events or records,
// followed by effect, such as "dropped".
func postDeadLetterRequest(
	flags subcommand.OpsFlags,
	env *subcommand.Env,
	api subcommand.Client,
	path string,
	request consumeradmin.DeadLetterRequest,
	effect string,
) error {
	var result consumeradmin.DeadLetterResult
	if err := api.Post(env.Ctx, path, request, &result); err != nil {
		return err
	}

	noun := "event"
	if request.Record != 0 || request.AllRecords {
		noun = "record"
	}

	return flags.Print(env, result, func(w io.Writer) { fmt.Fprintln(w, countOf(result.Events, noun), effect) })
}

// countOf returns a number with a noun that has a regular plural: "1 event", "2 events".
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}

	return fmt.Sprintf("%d %ss", n, noun)
}
