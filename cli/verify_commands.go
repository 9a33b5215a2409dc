package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// runForCommands implements --commands and --acknowledge.
func (v *verifier) runForCommands() (err error) {
	isAcknowledging := v.Acknowledge != ""
	hasReason := strings.TrimSpace(v.Reason) != ""
	switch {
	case len(v.Only) > 0 || v.Backup != "" || v.Previous != "" || v.Heal:
		return cmdline.UsageErrorf("--commands and --acknowledge check only the commands, so they cannot be " +
			"combined with names, --backup, --previous or --heal")
	case isAcknowledging != hasReason:
		return cmdline.UsageErrorf("give --acknowledge and --reason together")
	}

	if v.settings, err = v.Settings.Find(v.env, "verify", "kafka.brokers"); err != nil {
		return err
	}

	if isAcknowledging {
		return v.acknowledge()
	}

	v.verifyCommands()
	if err := v.printReport(); err != nil {
		return err
	}

	v.result.explainLostCommands(v.env.Renaming(v.env.Stderr))
	return v.result.err()
}

// verifyCommands adds the commands without an outcome to the result.
func (v *verifier) verifyCommands() {
	report, err := v.findLostCommands()
	if err != nil {
		v.fail("the commands", err)
		return
	}

	if !v.Commands {
		report.Shorten()
	}

	v.result.Commands = report
	v.result.Failures = append(v.result.Failures, report.Failures...)
}

func (v *verifier) findLostCommands() (*audit.CommandReport, error) {
	client, err := v.settings.Kafka.NewClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()

	steps := v.display.Steps()
	defer steps.End()
	return audit.FindLostCommands(v.env.Ctx, audit.CommandsConfig{
		Client:   client,
		Topology: v.env.Program.Topology(client, v.settings),
		Prefix:   v.settings.General.Prefix,
		Logs:     v.env.Program.Logs,
		Progress: func(log string, done, total int64) { steps.Show("commands of "+log, done, total) },
	})
}

// acknowledge records that the lost commands may stay without an outcome, if they are those that the operator has seen.
func (v *verifier) acknowledge() error {
	ctx, err := cmdline.WithAuthor(v.env.Ctx, audit.AcknowledgeVerb, v.settings.Operator.By)
	if err != nil {
		return err
	}

	kafka, err := v.settings.Kafka.Options()
	if err != nil {
		return err
	}

	v.verifyCommands()
	if err := cmp.Or(context.Cause(ctx), v.result.explainFailures()); err != nil {
		return err
	}

	report := v.result.Commands
	switch {
	case report.LostCount == 0:
		return errors.New("nothing was acknowledged, because no command lacks an outcome")
	case report.Checksum != v.Acknowledge:
		return errors.New("nothing was acknowledged, because the checksum is not that of the commands that lack an " +
			"outcome now: review them with `cqrsflow verify --commands`")
	}

	recorded, err := report.Acknowledge(ctx, kafka, v.settings.General.Prefix, v.Reason)
	if err != nil {
		return err
	}

	return v.PrintData(v.env, recorded, func(w io.Writer) {
		fmt.Fprintf(w, "Acknowledged %s without an outcome.\n", countOf(report.LostCount, "command"))
	})
}

// explainLostCommands gives the advice for commands without an outcome.
func (v *verification) explainLostCommands(w io.Writer) {
	if !v.hasLostCommands() {
		return
	}

	fmt.Fprintf(w, "The commands without an outcome were never decided. Have them sent again with their IDs, before "+
		"they expire from Kafka. To do without them, run `cqrsflow verify --acknowledge %s --reason TEXT --by YOU`. "+
		"See docs/runbook/losses.md#commands-without-an-outcome.\n", v.Commands.Checksum)
}

func printCommands(w io.Writer, report *audit.CommandReport) {
	if report.LostCount > 0 {
		fmt.Fprintln(w, "TOPIC\tPARTITION\tOFFSET\tID\tSTREAM\tTYPE\tTIME\tNOTE")
	}

	for _, c := range report.Lost {
		note := ""
		if c.IsMalformed {
			note = "malformed"
		}

		printRow(w, c.Topic, c.Partition, c.Offset, c.ID, c.Stream, c.Type, c.Time, note)
	}

	if more := report.LostCount - len(report.Lost); more > 0 {
		fmt.Fprintf(w, "… and %d more, which --commands lists\n", more)
	}

	fmt.Fprintf(w, "Commands: %d checked, %d without an outcome.\n", report.Checked, report.LostCount)
	if report.HasAcknowledged {
		fmt.Fprintln(w, "Note: the commands up to the last acknowledged one of each partition are not checked again. "+
			"`cqrsflow operations` shows the acknowledgements.")
	}
	if report.Unchecked > 0 {
		fmt.Fprintf(w, "Note: %s could not be checked, because outcomes have expired, or were lost before a "+
			"recovery.\n", countOf(int(report.Unchecked), "older command"))
	}

	fmt.Fprintln(w)
}
