package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

type consumerCmd struct {
	List   consumerListCmd   `cmd:"" help:"Show the state, the lag, the numbers of jobs and the problem of each consumer."`
	Pause  consumerPauseCmd  `cmd:"" help:"Stop a consumer in all processes until it is resumed, and wait until it has stopped."`
	Resume consumerResumeCmd `cmd:"" help:"Let a paused consumer continue. After a loss, show what it may repeat, and require --yes."`
	Seek   consumerSeekCmd   `cmd:"" help:"Plan another position for a consumer. With --yes, move the paused consumer."`
	Forget consumerForgetCmd `cmd:"" help:"Delete the progress, the dead letters and the tables of a consumer that was removed from the program."`
}

func newConsumerCmd() consumerCmd {
	named := func() consumerFlags { return consumerFlags{OpsFlags: newOperatorFlags()} }
	return consumerCmd{
		List:   consumerListCmd{OpsFlags: newOperatorFlags()},
		Pause:  consumerPauseCmd{consumerFlags: named()},
		Resume: consumerResumeCmd{OpsFlags: newOperatorFlags()},
		Seek:   consumerSeekCmd{consumerFlags: named()},
		Forget: consumerForgetCmd{consumerFlags: named()},
	}
}

// consumerFlags are the flags of the subcommands that change a consumer.
type consumerFlags struct {
	cmdline.OpsFlags
	Name string `arg:"" help:"Name of the consumer, as 'consumer list' shows it."`
}

type consumerListCmd struct {
	cmdline.OpsFlags
	Name string `arg:"" optional:"" help:"Show only this consumer, with its failing keys."`
}

func (c *consumerListCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "consumer list")
	if err != nil {
		return err
	}

	list, err := operatorapi.ListConsumers.Call(env.Ctx, api, operator.ListRequest{Consumer: c.Name})
	if err != nil {
		return err
	}
	if list.Unknown != "" {
		fmt.Fprintf(env.Stderr, "The list may lack consumers that were removed from the program: %s\n",
			oneLine(list.Unknown))
	}

	return c.Print(env, list.Items, func(w io.Writer) {
		fmt.Fprintln(w, "CONSUMER\tKIND\tSTATE\tLAG\tWAITING\tBLOCKED\tDEAD LETTERS\tPROBLEM")
		for _, status := range list.Items {
			printRow(w, status.Name, status.Kind, status.State, describeLag(status),
				operator.FormatCount(status.Waiting), operator.FormatCount(status.Blocked),
				operator.FormatCount(status.DeadLettered), withUnknown(remarkOn(status), status.Unknown))
			if c.Name != "" {
				printFailingKeys(w, status.FailingKeys)
			}
		}
	})
}

// describeLag returns the lag of a consumer. If it is unknown in some partitions, that of the others is a lower bound.
func describeLag(status operator.ConsumerStatus) string {
	var known int64
	for _, input := range status.Reads {
		for _, partition := range input.Partitions {
			known += max(0, partition.Lag)
		}
	}

	if status.Lag == operator.Unknown && known > 0 {
		return fmt.Sprintf("at least %d", known)
	}

	return operator.FormatCount(status.Lag)
}

// withUnknown adds the reason why a part of a row is unknown to the row's remark, which may be empty or "-".
func withUnknown(remark, reason string) string {
	switch {
	case reason == "":
		return remark
	case remark == "" || remark == "-":
		return "not measured: " + reason
	}

	return remark + "; not measured: " + reason
}

// remarkOn returns the problem of a consumer, or else explains its state.
func remarkOn(status operator.ConsumerStatus) string {
	switch {
	case status.State == operator.StateRemoved:
		return "it is not in the program; `consumer forget " + status.Name + "` deletes its state"
	case status.Pause != nil:
		return strings.TrimSuffix(describePause(*status.Pause)+"; "+status.Problem, "; ")
	case status.State == operator.StateStopped:
		return "no process runs it"
	case len(status.FailingKeys) > 0:
		key := status.FailingKeys[0]
		remark := fmt.Sprintf("the key %s is failing; the call for %s has failed: %s",
			key.Key, event.StreamKey(key.Stream).In(key.Aggregate), key.Reason)
		return strings.TrimSuffix(remark+"; "+status.Problem, "; ")
	case status.Problem == "" && status.Waiting > 0 && status.Kind == string(consumerinfo.Deadline):
		return "the waiting streams are due; the log has the rejections of their commands"
	case status.Problem == "" && status.Waiting+status.DeadLettered > 0:
		return "see `jobs list --consumer " + status.Name + "`"
	case status.Problem == "" && status.Refused > 0:
		return fmt.Sprintf("refused commands in the last 24 hours: %d; see `refusals --sender reactor:%s`",
			status.Refused, status.Name)
	}

	return cmp.Or(status.Problem, "-")
}

func describePause(pause operator.Pause) string {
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

func printFailingKeys(w io.Writer, keys []operator.FailingKey) {
	if len(keys) == 0 {
		return
	}

	fmt.Fprintln(w, "\nFAILING KEY\tSINCE\tPROBES\tFAILED STREAM\tREASON")
	for _, key := range keys {
		fmt.Fprintf(w, "%s\t%s\t%d\t%s\t%s\n", oneLine(key.Key), key.Since.Format(time.RFC3339), key.Probes,
			event.StreamKey(key.Stream).In(key.Aggregate), oneLine(key.Reason))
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

func (c *consumerPauseCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "consumer pause")
	if err != nil {
		return err
	}

	request := operator.PauseRequest{Consumer: c.Name, Reason: c.Reason}
	if _, err := operatorapi.Pause.Call(env.Ctx, api, request); err != nil {
		return err
	}

	pause, err := c.awaitStop(env.Ctx, api)
	if err != nil {
		return fmt.Errorf("the pause of %s is recorded, but it is not confirmed that all processes have stopped it: %w",
			c.Name, explainInterruption(err))
	}

	return c.Print(env, pause, func(w io.Writer) { printRow(w, c.Name+" is "+describePause(*pause)) })
}

// awaitStop returns the consumer's pause when none of its calls is running any more.
func (c *consumerPauseCmd) awaitStop(ctx context.Context, api cmdline.Pipeline) (*operator.Pause, error) {
	var status operator.ConsumerStatus
	for began := time.Now(); time.Since(began) < stopTimeout; {
		list, err := operatorapi.ListConsumers.Call(ctx, api, operator.ListRequest{Consumer: c.Name})
		if err != nil {
			return nil, err
		}

		status = list.Items[0]
		switch {
		case status.State == operator.StateUnknown: // The next check may know more.
		case status.Pause == nil:
			return nil, errors.New("it has been resumed since; `cqrsflow operations` shows by whom")
		case !status.Running:
			return status.Pause, nil
		}

		if err := backoff.Sleep(ctx, stopPollInterval); err != nil {
			return nil, err
		}
	}

	if status.State == operator.StateUnknown {
		return nil, errors.New(status.Unknown)
	}

	return nil, errors.New("it is still running; repeat the command to wait longer; if its code hangs, restart its " +
		"process")
}

type consumerResumeCmd struct {
	cmdline.OpsFlags
	Name string `arg:"" optional:"" help:"Name of the consumer, as 'consumer list' shows it."`
	All  bool   `help:"Resume all consumers that a loss has paused, except for those that an operator has paused, too."`
	Yes  bool   `help:"Confirm what the consumers may repeat. It is required after a loss, and for a deadline that an import has paused."`
}

func (c *consumerResumeCmd) Run(env *cmdline.Env) error {
	if c.All == (c.Name != "") {
		return cmdline.UsageErrorf("give either the name of a consumer, or --all")
	}

	api, err := c.Pipeline(env, "consumer resume")
	if err != nil {
		return err
	}

	names := []string{c.Name}
	if c.All {
		if names, err = c.pausedByLoss(env, api); err != nil {
			return err
		}
	}

	for _, name := range names {
		resumed, err := operatorapi.Resume.Call(env.Ctx, api, operator.ResumeRequest{Consumer: name, Yes: c.Yes})
		if err != nil {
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
func (c *consumerResumeCmd) pausedByLoss(env *cmdline.Env, api cmdline.Pipeline) (names []string, _ error) {
	list, err := operatorapi.ListConsumers.Call(env.Ctx, api, operator.ListRequest{})
	if err != nil {
		return nil, err
	}

	for _, status := range list.Items {
		switch {
		case status.Pause == nil && status.State == operator.StateUnknown:
			return nil, fmt.Errorf("nothing was changed, because the state of %s is unknown: %s",
				status.Name, status.Unknown)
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

func (c *consumerForgetCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "consumer forget")
	if err != nil {
		return err
	}

	forgotten, err := operatorapi.Forget.Call(env.Ctx, api, operator.ForgetRequest{Consumer: c.Name, Yes: c.Yes})
	if err != nil {
		return err
	}

	return c.Print(env, forgotten, func(w io.Writer) { fmt.Fprintf(w, "the state of %s is deleted\n", c.Name) })
}

type consumerSeekCmd struct {
	consumerFlags
	To  string `required:"" placeholder:"TIME|start|end" help:"Where to continue, such as 2026-01-31T09:00:00Z or 2026-01-31. The value end skips all unread records."`
	All bool   `help:"Move all partitions, even if only some of them wait for an operator."`
	Yes bool   `help:"Move the consumer, which must be paused. Without this flag, nothing is changed."`

	Confirm        string `placeholder:"CONFIRMATION" help:"Move to exactly the offsets of the plan that has printed this value, or change nothing."`
	RepeatRejected string `placeholder:"CONFIRMATION" help:"Confirm the plan's list of rejected commands."`
}

// Help names the values of --to that only inbound topics accept.
func (*consumerSeekCmd) Help() string {
	return "An inbound topic also accepts `--to committed` (its first unread record), or offsets such as " +
		"`--to 0=17,2=40`."
}

func (c *consumerSeekCmd) Run(env *cmdline.Env) error {
	api, err := c.Pipeline(env, "consumer seek")
	if err != nil {
		return err
	}

	request := operator.SeekRequest{
		Consumer: c.Name, To: c.To, All: c.All, Yes: c.Yes, Confirm: c.Confirm, RepeatRejected: c.RepeatRejected,
	}
	plan, err := operatorapi.Seek.Call(env.Ctx, api, request)
	if err != nil {
		return err
	}

	return c.Print(env, plan, func(w io.Writer) { printPlan(w, c.Name, plan) })
}

func printPlan(w io.Writer, consumer string, plan operator.SeekPlan) {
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
		fmt.Fprintf(w, "\nNothing has been changed. To move %s, repeat this command while it is paused, with\n"+
			"--yes --confirm %s\n", consumer, plan.Confirmation)
	}
}
