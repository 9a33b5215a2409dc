package cli

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/contract"
)

type deadLettersCmd struct {
	List  deadLettersListCmd  `cmd:"" help:"List the events and foreign records that consumers have dead-lettered."`
	Show  deadLettersShowCmd  `cmd:"" help:"Show the dead letters of a stream with their events and commands, or the copy of a foreign record."`
	Retry deadLettersRetryCmd `cmd:"" help:"Retry dead letters in order, with the code that is currently deployed."`
	Drop  deadLettersDropCmd  `cmd:"" help:"Skip the dead-lettered or waiting event that blocks a stream for one consumer, discard a command or a foreign record, or drop all dead letters of a consumer."`
}

func newDeadLettersCmd(program *app.Program) deadLettersCmd {
	return deadLettersCmd{
		List:  deadLettersListCmd{OpsFlags: newOpsFlags()},
		Show:  deadLettersShowCmd{OpsFlags: newEventReaderFlags(program)},
		Retry: deadLettersRetryCmd{OpsFlags: newOpsFlags()},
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

type deadLettersShowCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" name:"stream-or-number" help:"[TENANT/]AGGREGATE/ID, such as order/o-1. For an inbound topic, the number of a record."`
}

func (c *deadLettersShowCmd) Run(env *subcommand.Env) error {
	if selectsRecord(env, c.Consumer, c.Stream) {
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

	opts, err := settings.Kafka.Options()
	if err != nil {
		return err
	}

	cipher, release := env.Program.OpenCipherIfConfigured(settings)
	defer release()

	reader := deadLetterReader{program: env.Program, kafka: opts, prefix: settings.General.Prefix, cipher: cipher}
	shown, err := reader.readAll(env.Ctx, aggregate.Log(), letters)
	if err != nil {
		return err
	}

	return c.PrintData(env, shown, func(w io.Writer) {
		for _, letter := range shown {
			since := letter.DeadLetteredAt.Format(deadLetterTimeLayout)
			fmt.Fprintf(w, "%s\t%s\t%s\n", cmp.Or(letter.label, letter.ID), letter.Type, letter.Time)
			fmt.Fprintf(w, "  dead-lettered\t%s, %s: %s\n", since, countOf(letter.Attempts, "attempt"), letter.Reason)
			fmt.Fprintf(w, "  body\t%s\n", letter.bodyText())
			if cause := letter.Event; cause != nil {
				fmt.Fprintf(w, "  caused by\t%s %s %s %s\n", letter.Cause, cause.label, cause.Type, cause.Time)
				fmt.Fprintf(w, "  its body\t%s\n", cause.bodyText())
			}
		}
	})
}

type deadLettersRetryCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" optional:"" name:"stream-or-number" help:"[TENANT/]AGGREGATE/ID or, for an inbound topic, the number of a record. Defaults to all."`

	Unverified bool `help:"Retry the stream's first command that lacks the signature of a reactor, and treat it as genuine. Other retries leave such commands out."`
}

func (c *deadLettersRetryCmd) Run(env *subcommand.Env) error {
	request, err := deadLetterRequest(env, c.Consumer, cmp.Or(c.Stream, allDeadLetters))
	if err != nil {
		return err
	}

	request.Unverified = c.Unverified
	return changeDeadLetters(c.OpsFlags, env, "retry", request, "will be retried")
}

type deadLettersDropCmd struct {
	subcommand.OpsFlags
	Consumer string `arg:"" name:"consumer" help:"Name of the consumer."`
	Stream   string `arg:"" name:"stream-or-number-or-all" help:"[TENANT/]AGGREGATE/ID, such as order/o-1, for the first dead letter of a stream. For an inbound topic, the number of a record. 'all' selects all dead letters."`

	Unverified bool `help:"Select only the commands that lack the signature of a reactor."`
	Waiting    bool `help:"With 'all', also drop all events or records that wait for a retry."`
}

func (c *deadLettersDropCmd) Run(env *subcommand.Env) error {
	request, err := deadLetterRequest(env, c.Consumer, c.Stream)
	if err != nil {
		return err
	}

	request.Unverified = c.Unverified
	request.Waiting = c.Waiting
	return changeDeadLetters(c.OpsFlags, env, "drop", request,
		"dropped; that stops further attempts, but an earlier or a running attempt may have had its effect")
}

// allDeadLetters is the argument that selects all dead letters of a consumer.
const allDeadLetters = "all"

// deadLetterRequest returns the request for the dead letters that an argument selects: a stream, a record, or all.
func deadLetterRequest(env *subcommand.Env, consumer, selector string) (consumeradmin.DeadLetterRequest, error) {
	if selector == allDeadLetters {
		return consumeradmin.DeadLetterRequest{Consumer: consumer, All: true}, nil
	}

	if selectsRecord(env, consumer, selector) {
		return recordRequest(consumer, selector)
	}

	aggregate, address, err := env.Target(selector)
	if err != nil {
		return consumeradmin.DeadLetterRequest{}, err
	}

	return consumeradmin.DeadLetterRequest{Consumer: consumer, Aggregate: aggregate.Log(), Stream: address.Key()}, nil
}

// changeDeadLetters sends the request for an action to the operations port. It prints the number of affected dead
// letters, followed by effect, such as "dropped".
func changeDeadLetters(
	flags subcommand.OpsFlags,
	env *subcommand.Env,
	action string,
	request consumeradmin.DeadLetterRequest,
	effect string,
) error {
	api, err := flags.Ops(env, "dead-letters "+action)
	if err != nil {
		return err
	}

	var result consumeradmin.DeadLetterResult
	if err := api.Post(env.Ctx, "/dead-letters/"+action, request, &result); err != nil {
		return err
	}

	noun := "event"
	if request.Record != 0 || hasKind(env, request.Consumer, contract.Inbound) {
		noun = "record"
	} else if hasKind(env, request.Consumer, contract.Reactor) { // It has both events and commands.
		noun = "dead letter"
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
