package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/backup"
	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// verifyCmd compares the log with everything that is derived from it.
type verifyCmd struct {
	cmdline.OpsFlags
	Only     []string `arg:"" optional:"" name:"only" help:"Verify only these projections or search indexes, such as orders, or the history of these streams, such as order/o-1. 'cqrsflow projection list' shows the projections."`
	Backup   string   `placeholder:"DIR" help:"Also compare the backup in this directory with the log."`
	Previous string   `placeholder:"FILE" help:"Also check the digests in the output of an earlier 'verify --json'."`
	Heal     bool     `help:"Rebuild the projections that differ, unless the log itself may have changed, and verify them again."`

	Commands    bool   `help:"Only look for commands without an outcome, and list all of them instead of the first 1,000. Needs only Kafka."`
	Acknowledge string `placeholder:"CHECKSUM" help:"Accept that the listed commands stay without an outcome, so that verify passes again. Takes the checksum that verify has printed, and needs --reason and --by."`
	Reason      string `help:"Why the commands are acknowledged. It is kept forever, so omit personal data."`
}

// verifiedStream is a stream that the arguments name.
type verifiedStream struct {
	aggregate *aggregates.Type
	address   event.Address
}

// verifier is the state of one run of verifyCmd.
type verifier struct {
	*verifyCmd
	env         *cmdline.Env
	streams     []verifiedStream
	projections []readmodel.Projection
	indexes     []consumerserver.Definition
	// previous contains the digests of --previous.
	previous []audit.Partition

	settings *config.Settings
	kafka    []kgo.Opt
	store    *consumerserver.Store
	display  *cmdline.Display
	result   verification
	// isAuditComplete is true if all checks of the logs have run.
	isAuditComplete bool
}

func (c *verifyCmd) Run(env *cmdline.Env) error {
	v := verifier{verifyCmd: c, env: env, display: cmdline.NewDisplay(env.Stderr)}
	if c.Commands || c.Acknowledge != "" || c.Reason != "" {
		return v.runForCommands()
	}

	if err := v.parseArguments(); err != nil {
		return err
	}

	if err := v.connect(); err != nil {
		return err
	}
	defer v.store.Close()

	v.verifyLogs()
	if len(c.Only) == 0 {
		v.verifyCommands()
	}

	v.verifyCopies()
	if err := v.printReport(); err != nil {
		return err
	}

	return v.conclude()
}

// verifyCopies compares the selected streams, projections and indexes with their sources.
func (v *verifier) verifyCopies() {
	v.verifyStreams()
	if !v.result.isLogInDoubt() { // The read models can only be compared with a log that can be trusted.
		v.verifyProjections()
		v.verifyIndexes()
	}
}

// fail records a check that could not run. The other checks continue.
func (v *verifier) fail(subject string, err error) {
	v.result.Failures = append(v.result.Failures, audit.Failure{Subject: subject, Err: err})
}

// printReport completes and prints the result, unless the subcommand has been interrupted.
func (v *verifier) printReport() error {
	if err := context.Cause(v.env.Ctx); err != nil {
		return err
	}

	v.result.OK = !v.result.hasDifferences() && len(v.result.Failures) == 0
	return v.PrintData(v.env, v.result, v.result.print)
}

// parseArguments selects the streams and the projections.
func (v *verifier) parseArguments() error {
	settings, err := v.Settings.Load(v.env, standardDefaults)
	if err != nil {
		return err
	}

	if v.Previous != "" {
		if v.previous, err = readDigests(v.Previous); err != nil {
			return cmdline.UsageError{Err: err}
		}
	}

	all := v.env.Program.Verifiable(settings)
	var indexes []consumerserver.Definition
	var indexNames []string
	for _, consumer := range v.env.Program.Consumers(settings) {
		if consumer.IsIndex() {
			indexes = append(indexes, consumer)
			indexNames = append(indexNames, consumer.Model.Name())
		}
	}

	if len(v.Only) == 0 {
		v.projections = all
		v.indexes = indexes
	}

	names := projectionNames(all)
	for _, name := range v.Only {
		switch {
		case strings.Contains(name, "/"):
			aggregate, address, err := v.env.Target(name)
			if err != nil {
				return err
			}

			v.streams = append(v.streams, verifiedStream{aggregate, address})
		case slices.Contains(names, name):
			v.projections = append(v.projections, all[slices.Index(names, name)])
		case slices.Contains(indexNames, name):
			v.indexes = append(v.indexes, indexes[slices.Index(indexNames, name)])
		default:
			return cmdline.UsageErrorf("unknown projection %q; there are %s; write a stream as TYPE/ID",
				name, strings.Join(slices.Concat(names, indexNames), ", "))
		}
	}

	return nil
}

func projectionNames(projections []readmodel.Projection) (names []string) {
	for _, projection := range projections {
		names = append(names, projection.Model.Name())
	}

	return names
}

// connect finds the servers, and opens the store.
func (v *verifier) connect() (err error) {
	requiredKeys := []string{"kafka.brokers", "postgres.url"}
	if v.Heal {
		requiredKeys = append(requiredKeys, "ops.url", "token")
	}

	if v.settings, err = v.Settings.Find(v.env, "verify", requiredKeys...); err != nil {
		return err
	}

	if v.kafka, err = v.settings.Kafka.Options(); err != nil {
		return err
	}

	v.store, err = consumerserver.OpenStore(v.env.Ctx, v.settings, slog.New(slog.DiscardHandler))
	return err
}

// verifyLogs audits the logs, unless only some streams or projections are wanted. A rebuild always needs the audit.
func (v *verifier) verifyLogs() {
	if len(v.Only) > 0 && !v.Heal && v.Backup == "" && v.Previous == "" {
		return
	}

	if report, err := v.audit(); err != nil {
		v.fail("the logs", err)
	} else {
		v.result.Logs = report
		v.result.Failures = append(v.result.Failures, report.Failures...)
	}

	v.isAuditComplete = len(v.result.Failures) == 0
}

func (v *verifier) audit() (*audit.Report, error) {
	client, err := v.settings.Kafka.NewClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()

	steps := v.display.Steps()
	defer steps.End()
	program := v.env.Program
	cfg := audit.Config{
		Client:      client,
		Topology:    program.Topology(client, v.settings),
		Prefix:      v.settings.General.Prefix,
		Logs:        program.Names(),
		Projections: projectionNames(program.Verifiable(v.settings)),
		Store:       v.store,
		Previous:    v.previous,
		Progress:    func(log string, done, total int64) { steps.Show("log "+log, done, total) },
	}
	if v.Backup != "" {
		system := backupSystem(v.env, v.settings, steps, backup.KeyOptions{})
		if events, err := backup.OpenEvents(v.env.Ctx, system, v.Backup); err != nil {
			v.fail("the backup", err)
		} else {
			cfg.Backup = events
		}
	}

	return audit.Run(v.env.Ctx, cfg)
}

// readDigests returns the partitions in the JSON of a verification.
func readDigests(path string) ([]audit.Partition, error) {
	text, err := textfile.ReadFile(path, 16*bounded.MiB)
	if err != nil {
		return nil, fmt.Errorf("--previous: %w", err)
	}

	var previous struct{ Logs *audit.Report }
	if json.Unmarshal(text, &previous) != nil || previous.Logs == nil || len(previous.Logs.Partitions) == 0 {
		return nil, fmt.Errorf("--previous: %s has no digests; it must be the output of `cqrsflow verify --json`", path)
	}

	return previous.Logs.Partitions, nil
}

func (v *verifier) verifyStreams() {
	cipher, release := v.env.Program.OpenCipherIfConfigured(v.settings)
	defer release()
	for _, stream := range v.streams {
		bar := v.display.Bar(stream.address.String(), 0)
		log := audit.Log{Kafka: v.kafka, Prefix: v.settings.General.Prefix, Cipher: cipher, Progress: bar.Set}
		report, err := audit.Stream(v.env.Ctx, log, v.store.Pool(), stream.aggregate, stream.address)
		if err != nil {
			bar.Abandon()
			v.fail(stream.address.String(), err)
			continue
		}

		bar.Done()
		v.result.Streams = append(v.result.Streams, streamVerification{stream.address.String(), report})
	}
}

// verifyProjections compares the projections with the log, one after the other.
func (v *verifier) verifyProjections() {
	if len(v.projections) == 0 {
		return
	}

	cipher, release, err := v.env.Program.OpenCipher(v.settings)
	if err != nil {
		v.fail("the projections", cmdline.UsageError{Err: err})
		return
	}
	defer release()

	comparer := consumerserver.Verifier{
		Store:  v.store,
		Prefix: v.settings.General.Prefix,
		Kafka:  v.kafka,
		Logs:   v.env.Program.Logs,
		Cipher: cipher,
	}
	for _, projection := range v.projections {
		name := projection.Model.Name()
		if logs := v.result.Logs; logs != nil && (name == audit.HistoryName || slices.Contains(logs.Outdated, name)) {
			continue // the audit has the result
		}

		v.addComparison(name, func(show func(done, total int64)) (consumerserver.Comparison, error) {
			return comparer.Verify(v.env.Ctx, projection, show)
		})
	}
}

// verifyIndexes compares the search indexes with the lists.
func (v *verifier) verifyIndexes() {
	if len(v.indexes) == 0 {
		return
	}

	stored, err := v.store.OtherVersions(v.env.Ctx, nil)
	if err != nil {
		v.fail("the search indexes", err)
		return
	}

	for _, index := range v.indexes {
		name := index.Model.Name()
		isNamed := slices.Contains(v.Only, name)
		active := slices.IndexFunc(stored, func(version consumerserver.StoredVersion) bool {
			return version.Consumer == name && version.State == operator.VersionActive
		})
		if active < 0 && !isNamed {
			continue
		}

		v.addComparison(name, func(show func(done, total int64)) (consumerserver.Comparison, error) {
			comparison, err := index.Verify(v.env.Ctx, v.store, show)
			switch {
			case err != nil || comparison.Skipped == "":
				return comparison, err
			case isNamed || (index.Off && v.mayBeInUse(stored[active])):
				return comparison, errors.New(comparison.Skipped)
			}

			return comparison, nil
		})
	}
}

// mayBeInUse is false if no process updates a version. It tells a system that has stopped using Elasticsearch from an
// operator who has omitted its URL.
func (v *verifier) mayBeInUse(version consumerserver.StoredVersion) bool {
	client, err := v.settings.Kafka.NewClient()
	if err != nil {
		return true
	}
	defer client.Close()

	id := consumerinfo.GroupID(v.settings.General.Prefix, version.Consumer, version.Version)
	groups, err := kadm.NewClient(client).DescribeGroups(v.env.Ctx, id)
	return err != nil || len(groups[id].Members) > 0
}

// addComparison calls compare with a progress bar, and adds the comparison or its failure to the result.
func (v *verifier) addComparison(
	name string, compare func(show func(done, total int64)) (consumerserver.Comparison, error),
) {
	bar := v.display.Bar(name, 0)
	comparison, err := compare(bar.Set)
	if err != nil {
		bar.Abandon()
		v.fail(name, err)
		return
	}

	bar.Done()
	v.result.Projections = append(v.result.Projections, comparison)
}

// conclude advises the operator, or rebuilds the projections that differ. It returns nil only if all checks have run,
// and everything agrees in the end.
func (v *verifier) conclude() error {
	advice := v.env.Renaming(v.env.Stderr)
	v.result.explainLostCommands(advice)
	repairable := v.result.repairable()
	switch {
	case v.result.isLogInDoubt():
		fmt.Fprintln(advice, "The log itself may have lost or changed records, so the read models were not compared. "+
			"Do not rebuild anything: the history may be the only evidence. See docs/guides/backup.md#verify-the-data.")
	case len(repairable) == 0 && !v.result.hasDifferentStreams(): // A rebuild would change nothing.
	case v.result.Logs == nil || len(repairable) == 0:
		fmt.Fprintln(advice, "Before you rebuild anything, check the log itself with `cqrsflow verify`.")
	case !v.isAuditComplete:
		fmt.Fprintln(advice, "Do not rebuild anything until all checks of the log can run.")
	case v.result.Logs.Counts[audit.InOldHistory] > 0:
		fmt.Fprintf(advice, "The history still has events that the log has lost. Save what you need: "+
			"`cqrsflow projection rebuild %s` removes them. See docs/runbook/losses.md.\n",
			strings.Join(repairable, " "))
	case !v.Heal:
		fmt.Fprintf(advice, "The log is consistent. `cqrsflow projection rebuild %s` replaces the rows with those "+
			"from the log.\n", strings.Join(repairable, " "))
	default:
		return v.heal(repairable)
	}

	v.result.explainRejections(advice)
	return v.result.err()
}

// heal rebuilds read models, and verifies them again. It also verifies the indexes again, because they follow their
// lists.
func (v *verifier) heal(names []string) error {
	flags := *v.verifyCmd
	env := *v.env
	if v.JSON { // The standard output already contains the JSON document.
		flags.JSON = false
		env.Stdout = env.Stderr
	}

	rebuild := rebuildCmd{OpsFlags: flags.OpsFlags, Projections: names}
	if err := rebuild.Run(&env); err != nil {
		return err
	}

	again := *v
	again.verifyCmd = &flags
	again.env = &env
	again.result = verification{}
	again.projections = slices.DeleteFunc(v.env.Program.Verifiable(v.settings), func(p readmodel.Projection) bool {
		return !slices.Contains(names, p.Model.Name())
	})
	again.verifyCopies()

	fmt.Fprintln(env.Stdout, "\nAfter the rebuild:")
	if err := again.printReport(); err != nil {
		return err
	}

	advice := env.Renaming(env.Stderr)
	if remaining := again.result.repairable(); len(remaining) > 0 {
		fmt.Fprintf(advice, "The rebuild has not removed the differences of %s. The rows must depend only on the "+
			"events, and not on a clock, a random number or another table.\n", strings.Join(remaining, ", "))
	}

	again.result.explainRejections(advice)
	again.result.Commands = v.result.Commands // A rebuild does not bring lost commands back.
	return cmp.Or(v.result.explainFailures(), again.result.err())
}
