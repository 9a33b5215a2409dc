package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/consumeradmin"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/cli/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/contract"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/pipelineapi"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

type consumerCmd struct {
	List   consumerListCmd   `cmd:"" help:"Show the state, the lag, the waiting events, the dead letters and the problem of each consumer."`
	Pause  consumerPauseCmd  `cmd:"" help:"Stop a consumer in all processes until it is resumed, and wait until it has stopped."`
	Resume consumerResumeCmd `cmd:"" help:"Let a paused consumer continue. After a loss, show what it may repeat, and require --yes."`
	Seek   consumerSeekCmd   `cmd:"" help:"Show what a subscriber, reactor, outbound topic or inbound topic would repeat or skip from another position. With --yes, move the paused consumer there."`
	Forget consumerForgetCmd `cmd:"" help:"Delete the progress, the dead letters and the tables of a consumer that was removed from the program."`
}

func newConsumerCmd() consumerCmd {
	named := func() consumerFlags { return consumerFlags{OpsFlags: newOpsFlags()} }
	return consumerCmd{
		List:   consumerListCmd{OpsFlags: newOpsFlags()},
		Pause:  consumerPauseCmd{consumerFlags: named()},
		Resume: consumerResumeCmd{OpsFlags: newOpsFlags()},
		Seek:   consumerSeekCmd{consumerFlags: named()},
		Forget: consumerForgetCmd{consumerFlags: named()},
	}
}

// consumerFlags are the flags of the subcommands that change a consumer.
type consumerFlags struct {
	subcommand.OpsFlags
	Name string `arg:"" help:"Name of the consumer, as 'consumer list' shows it."`
}

// post sends a request for an action, such as "pause", to the operations port.
func (f *consumerFlags) post(env *subcommand.Env, action string, request, result any) error {
	ops, err := f.Ops(env, "consumer "+action)
	if err != nil {
		return err
	}

	return ops.Post(env.Ctx, "/consumers/"+action, request, result)
}

// fetchConsumers returns the status of one consumer, or of all if the name is empty.
func fetchConsumers(ctx context.Context, ops subcommand.Client, name string) (all []pipelineapi.Consumer, err error) {
	err = ops.Call(ctx, http.MethodGet, "/consumers", url.Values{"consumer": {name}}, nil, &all)
	return all, err
}

type consumerListCmd struct {
	subcommand.OpsFlags
	Name string `arg:"" optional:"" help:"Show only this consumer, with its first dead letters and waiting events or records."`
}

func (c *consumerListCmd) Run(env *subcommand.Env) error {
	ops, err := c.Ops(env, "consumer list")
	if err != nil {
		return err
	}

	all, err := fetchConsumers(env.Ctx, ops, c.Name)
	if err != nil {
		return err
	}

	return c.Print(env, all, func(w io.Writer) {
		fmt.Fprintln(w, "CONSUMER\tKIND\tSTATE\tLAG\tWAITING\tDEAD LETTERS\tPROBLEM")
		for _, status := range all {
			fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d\t%d\t%s\n", status.Name, status.Kind, status.State, status.Lag,
				status.Waiting, status.DeadLettered, oneLine(remarkOn(status)))
			if c.Name != "" {
				printFailingKeys(w, status.FailingKeys)
				printStreams(w, status.Streams)
				printRecords(w, status.Inbound)
			}
		}
	})
}

// remarkOn returns the problem of a consumer, or else explains its state.
func remarkOn(status pipelineapi.Consumer) string {
	switch {
	case status.State == pipelineapi.StateRemoved:
		return "it is not in the program; `consumer forget " + status.Name + "` deletes its state"
	case status.Pause != nil:
		return strings.TrimSuffix(describePause(*status.Pause)+"; "+status.Problem, "; ")
	case status.State == pipelineapi.StateStopped:
		return "no process runs it"
	case status.Problem == "" && len(status.FailingKeys) > 0:
		key := status.FailingKeys[0]
		return fmt.Sprintf("the key %s is failing; the call for %s has failed: %s",
			key.Key, event.StreamKey(key.Stream).In(key.Aggregate), key.Reason)
	case status.Problem == "" && status.Waiting > 0 && status.Kind == string(contract.Deadline):
		return "the waiting streams are due; the log has the rejections of their commands"
	case status.Problem == "" && status.Waiting > 0:
		return "`consumer list " + status.Name + "` shows why events wait, once their first attempt has ended"
	case status.Problem == "" && status.Refused > 0:
		return fmt.Sprintf("refused commands in the last 24 hours: %d; see `refusals --sender reactor:%s`",
			status.Refused, status.Name)
	}

	return cmp.Or(status.Problem, "-")
}

func describePause(pause consumerstate.Pause) string {
	text := "paused since " + pause.Since.Format(time.RFC3339)
	if pause.By != "" {
		text += " by " + pause.By
	}
	if pause.Reason != "" {
		text += ": " + pause.Reason
	}
	if pause.Loss != "" {
		text += " (" + pause.Loss + "; `consumer resume` shows what may repeat)"
	}

	return text
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func printFailingKeys(w io.Writer, keys []pipelineapi.FailingKey) {
	if len(keys) == 0 {
		return
	}

	fmt.Fprintln(w, "\nFAILING KEY\tSINCE\tPROBES\tFAILED STREAM\tREASON")
	for _, key := range keys {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", oneLine(key.Key), key.Since.Format(time.RFC3339), key.Probes,
			event.StreamKey(key.Stream).In(key.Aggregate), oneLine(key.Reason))
	}
}

func printStreams(w io.Writer, streams []pipelineapi.BlockedStream) {
	if len(streams) == 0 {
		return
	}

	fmt.Fprintln(w, "\nSTREAM\tKEY\tSTATE\tEVENTS\tSINCE\tREASON")
	for _, stream := range streams {
		key, state := "-", "dead letter"
		if wait := stream.Waiting; wait != nil {
			key = wait.Key
			state = "waiting after " + countOf(wait.Attempts, "attempt")
		}

		fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%s\t%s\n",
			event.StreamKey(stream.Stream).In(stream.Aggregate), oneLine(key), state,
			stream.Events, stream.Since.Format(time.RFC3339), oneLine(stream.Reason))
	}
}

func printRecords(w io.Writer, topic *pipelineapi.InboundTopic) {
	if topic == nil || len(topic.Records) == 0 {
		return
	}

	fmt.Fprintln(w, "\nRECORD\tKEY\tAT\tSTATE\tATTEMPTS\tSINCE\tREASON")
	for _, record := range topic.Records {
		state := "dead letter"
		if record.Waiting {
			state = "waiting"
		}

		fmt.Fprintf(w, "%d\t%s\t%d@%d\t%s\t%d\t%s\t%s\n", record.ID, cmp.Or(record.Key, "-"), record.Partition,
			record.Offset, state, record.Attempts, record.Since.Format(time.RFC3339), record.Reason)
	}
}

const (
	// stopTimeout is how long `consumer pause` waits. It exceeds the time after which a frozen process loses its
	// partitions and leases.
	stopTimeout = time.Minute
	// stopPollInterval is the time between two checks of that wait.
	stopPollInterval = 250 * time.Millisecond
)

type consumerPauseCmd struct {
	consumerFlags
	Reason string `help:"Why the consumer is paused. 'consumer list' and the console show it."`
}

func (c *consumerPauseCmd) Run(env *subcommand.Env) error {
	var pause consumerstate.Pause
	if err := c.post(env, "pause", consumeradmin.PauseRequest{Consumer: c.Name, Reason: c.Reason}, &pause); err != nil {
		return err
	}

	if err := c.awaitStop(env); err != nil {
		return fmt.Errorf("the pause of %s is recorded, but it is not confirmed that all processes have stopped it: %w",
			c.Name, err)
	}

	return c.Print(env, pause, func(w io.Writer) { fmt.Fprintf(w, "%s is %s\n", c.Name, describePause(pause)) })
}

func (c *consumerPauseCmd) awaitStop(env *subcommand.Env) error {
	ops, err := c.Ops(env, "consumer pause")
	if err != nil {
		return err
	}

	for began := time.Now(); time.Since(began) < stopTimeout; {
		statuses, err := fetchConsumers(env.Ctx, ops, c.Name)
		if err != nil || !statuses[0].Running {
			return err
		}

		if err := backoff.Sleep(env.Ctx, stopPollInterval); err != nil {
			return err
		}
	}

	return errors.New("it is still running; if its code hangs, restart its process")
}

type consumerResumeCmd struct {
	subcommand.OpsFlags
	Name string `arg:"" optional:"" help:"Name of the consumer, as 'consumer list' shows it."`
	All  bool   `help:"Resume all consumers that a loss has paused, except for those that an operator has paused, too."`
	Yes  bool   `help:"Confirm what the consumers may repeat. It is required after a loss."`
}

func (c *consumerResumeCmd) Run(env *subcommand.Env) error {
	if c.All == (c.Name != "") {
		return subcommand.UsageErrorf("give either the name of a consumer, or --all")
	}

	ops, err := c.Ops(env, "consumer resume")
	if err != nil {
		return err
	}

	names := []string{c.Name}
	if c.All {
		if names, err = c.pausedByLoss(env, ops); err != nil {
			return err
		}
	}

	for _, name := range names {
		var resumed consumeradmin.ConsumerRequest
		request := pipelineapi.ResumeRequest{Consumer: name, Yes: c.Yes}
		if err := ops.Post(env.Ctx, "/consumers/resume", request, &resumed); err != nil {
			return err
		}

		if err := c.Print(env, resumed,
			func(w io.Writer) { fmt.Fprintf(w, "%s is no longer paused\n", name) }); err != nil {
			return err
		}
	}

	return nil
}

// pausedByLoss returns the consumers that --all selects, and prints what they may repeat.
func (c *consumerResumeCmd) pausedByLoss(env *subcommand.Env, ops subcommand.Client) (names []string, _ error) {
	all, err := fetchConsumers(env.Ctx, ops, "")
	if err != nil {
		return nil, err
	}

	for _, status := range all {
		switch {
		case status.Pause == nil:
		case status.Pause.Automatic:
			names = append(names, status.Name)
			fmt.Fprintf(env.Stderr, "%s\n\n", status.MayRepeat)
		default:
			fmt.Fprintf(env.Stderr, "An operator has paused %s, so it is resumed only by its name.\n\n", status.Name)
		}
	}

	if len(names) == 0 {
		fmt.Fprintln(env.Stderr, "No consumer is paused only because of a loss.")
	} else if !c.Yes {
		return nil, errors.New("nothing was changed; to confirm what these consumers may repeat, add --yes")
	}

	return names, nil
}

type consumerForgetCmd struct {
	consumerFlags
	Yes bool `help:"Delete the state. Without this flag, nothing is changed."`
}

func (c *consumerForgetCmd) Run(env *subcommand.Env) error {
	var forgotten consumeradmin.ConsumerRequest
	request := pipelineapi.ForgetRequest{Consumer: c.Name, Yes: c.Yes}
	if err := c.post(env, "forget", request, &forgotten); err != nil {
		return err
	}

	return c.Print(env, forgotten, func(w io.Writer) { fmt.Fprintf(w, "the state of %s is deleted\n", c.Name) })
}

type consumerSeekCmd struct {
	consumerFlags
	To  string `required:"" placeholder:"TIME|start|end" help:"Where to continue: a time such as 2026-01-31T09:00:00Z, start for the oldest record, or end for new records only. An inbound topic also accepts committed for the first record that has not been read, and the offsets of partitions, such as 0=17,2=40."`
	All bool   `help:"Move all partitions, even if only some of them wait for an operator."`
	Yes bool   `help:"Move the consumer, which must be paused. Without this flag, nothing is changed."`

	RepeatRejected string `placeholder:"CONFIRMATION" help:"Let a reactor send the rejected commands that the plan lists. The plan also prints this value."`
}

func (c *consumerSeekCmd) Run(env *subcommand.Env) error {
	var plan seek.Plan
	request := pipelineapi.SeekRequest{Consumer: c.Name, To: c.To, All: c.All, Yes: c.Yes}
	request.RepeatRejected = c.RepeatRejected
	if err := c.post(env, "seek", request, &plan); err != nil {
		return err
	}

	return c.Print(env, plan, func(w io.Writer) { printPlan(w, c.Name, plan) })
}

func printPlan(w io.Writer, consumer string, plan seek.Plan) {
	fmt.Fprintln(w, "PARTITION\tFROM\tTO\tREPEATS\tSKIPS")
	for _, move := range plan.Moves {
		from := "unknown"
		if move.From != nil {
			from = fmt.Sprint(*move.From)
		}
		if move.From == nil || *move.From != move.To {
			fmt.Fprintf(w, "%s/%d\t%s\t%d\t%d\t%d\n",
				move.Topic, move.Partition, from, move.To, move.Repeats, move.Skips)
		}
	}

	if plan.Rejected != nil {
		fmt.Fprintln(w, "\nREJECTED COMMAND\tSTREAM\tCODE\tTIME")
		for _, command := range plan.Rejected.Commands {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", command.Type, command.Stream, command.Code,
				command.Time.Format(time.RFC3339))
		}

		if more := plan.Rejected.Count - len(plan.Rejected.Commands); more > 0 {
			fmt.Fprintf(w, "and %d more, which `cqrsflow refusals --sender reactor:%s` shows\n", more, consumer)
		}
	}

	atMost := ""
	if plan.UpperBound {
		atMost = "at most "
	}

	fmt.Fprintf(w, "\nHandled again: %s%d. Skipped: %[1]s%[3]d.\n", atMost, plan.Repeats, plan.Skips)
	if plan.DeadLetters > 0 {
		fmt.Fprintf(w, "Dead letters that stay as they are: %d.\n", plan.DeadLetters)
	}

	for _, note := range plan.Notes {
		fmt.Fprintln(w, note)
	}

	if plan.Executed {
		fmt.Fprintf(w, "\n%s has been moved. To let it continue, run `cqrsflow consumer resume %[1]s`.\n", consumer)
	} else {
		fmt.Fprintf(w, "\nNothing has been changed. To move %s, repeat this command with --yes while it is "+
			"paused.\n", consumer)
	}
}
