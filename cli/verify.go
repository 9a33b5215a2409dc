package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/cli/internal/audit"
	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/app/backup"
	"github.com/cqrsflow/cqrsflow/internal/app/progress"
	"github.com/cqrsflow/cqrsflow/internal/app/subcommand"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// verifyCmd compares the log with everything that is derived from it.
type verifyCmd struct {
	subcommand.OpsFlags
	Only     []string `arg:"" optional:"" name:"only" help:"Verify only these projections or search indexes, such as orders, or the history of these streams, such as order/o-1. 'cqrsflow projection list' shows the projections."`
	Backup   string   `placeholder:"DIR" help:"Also compare the backup in this directory with the log."`
	Previous string   `placeholder:"FILE" help:"Also check the digests in the output of an earlier 'verify --json'."`
	Heal     bool     `help:"Rebuild the projections that differ, unless the log itself may have changed."`
}

// verifiedStream is a stream that the arguments name.
type verifiedStream struct {
	aggregate *aggregates.Type
	address   event.Address
}

// verifier is the state of one run of verifyCmd.
type verifier struct {
	*verifyCmd
	env         *subcommand.Env
	streams     []verifiedStream
	projections []readmodel.Projection
	indexes     []consumerserver.Definition

	settings *config.Settings
	kafka    []kgo.Opt
	store    *consumerserver.Store
	display  *progress.Display
	result   verification
}

func (c *verifyCmd) Run(env *subcommand.Env) error {
	v := verifier{verifyCmd: c, env: env, display: progress.New(env.Stderr)}
	if err := v.parseArguments(); err != nil {
		return err
	}

	if err := v.connect(); err != nil {
		return err
	}
	defer v.store.Close()

	for _, step := range []func() error{v.verifyLogs, v.verifyStreams, v.verifyProjections, v.verifyIndexes} {
		if err := step(); err != nil {
			return err
		}
	}

	v.result.OK = !v.result.isLogInDoubt() && len(v.result.drifted()) == 0 && !v.result.hasDifferentStreams()
	if err := c.PrintData(env, v.result, v.result.print); err != nil {
		return err
	}

	return v.conclude()
}

// parseArguments selects the streams and the projections.
func (v *verifier) parseArguments() error {
	settings, err := v.Settings.Load(v.env, standardDefaults)
	if err != nil {
		return err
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
			return subcommand.UsageErrorf("unknown projection %q; there are %s; write a stream as TYPE/ID",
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
func (v *verifier) verifyLogs() error {
	if len(v.Only) > 0 && !v.Heal && v.Backup == "" && v.Previous == "" {
		return nil
	}

	client, err := subcommand.Kafka(v.settings)
	if err != nil {
		return err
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
		Progress:    func(log string, done, total int64) { steps.Show("log "+log, done, total) },
	}
	if v.Previous != "" {
		if cfg.Previous, err = readDigests(v.Previous); err != nil {
			return subcommand.UsageError{Err: err}
		}
	}

	if v.Backup != "" {
		system := backupSystem(v.env, v.settings, steps, backup.KeyOptions{})
		if cfg.Backup, err = backup.OpenEvents(v.env.Ctx, system, v.Backup); err != nil {
			return fmt.Errorf("--backup: %w", err)
		}
	}

	v.result.Logs, err = audit.Run(v.env.Ctx, cfg)
	return err
}

// readDigests returns the partitions in the JSON of a verification.
func readDigests(path string) ([]audit.Partition, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("--previous: %w", err)
	}

	var previous verification
	if json.Unmarshal(text, &previous) != nil || previous.Logs == nil || len(previous.Logs.Partitions) == 0 {
		return nil, fmt.Errorf("--previous: %s has no digests; it must be the output of `cqrsflow verify --json`", path)
	}

	return previous.Logs.Partitions, nil
}

func (v *verifier) verifyStreams() error {
	cipher, release := v.env.Program.OpenCipherIfConfigured(v.settings)
	defer release()
	for _, stream := range v.streams {
		bar := v.display.Bar(stream.address.String(), 0)
		log := audit.Log{Kafka: v.kafka, Prefix: v.settings.General.Prefix, Cipher: cipher, Progress: bar.Set}
		report, err := audit.Stream(v.env.Ctx, log, v.store.Pool(), stream.aggregate, stream.address)
		if err != nil {
			bar.Abandon()
			return err
		}

		bar.Done()
		v.result.Streams = append(v.result.Streams, streamVerification{stream.address.String(), report})
	}

	return nil
}

// verifyProjections compares the projections with the log, one after the other. That needs a log that can be trusted.
func (v *verifier) verifyProjections() error {
	if len(v.projections) == 0 || v.result.isLogInDoubt() {
		return nil
	}

	cipher, release, err := v.env.Program.OpenCipher(v.settings)
	if err != nil {
		return subcommand.UsageError{Err: err}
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

		err := v.addComparison(name, func(show func(done, total int64)) (consumerserver.Comparison, error) {
			return comparer.Verify(v.env.Ctx, projection, show)
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// verifyIndexes compares the search indexes with the lists.
func (v *verifier) verifyIndexes() error {
	if v.result.isLogInDoubt() {
		return nil
	}

	stored, err := v.store.OtherVersions(v.env.Ctx, nil)
	if err != nil {
		return err
	}

	for _, consumer := range v.indexes {
		name := consumer.Model.Name()
		isNamed := slices.Contains(v.Only, name)
		exists := slices.ContainsFunc(stored, func(version consumerserver.StoredVersion) bool {
			return version.Consumer == name
		})
		if !exists && !isNamed {
			continue
		}

		err := v.addComparison(name, func(show func(done, total int64)) (consumerserver.Comparison, error) {
			comparison, err := consumer.Verify(v.env.Ctx, v.store, show)
			if isNamed && comparison.Skipped != "" {
				return comparison, errors.New(comparison.Skipped)
			}

			return comparison, err
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// addComparison calls compare with a progress bar, and adds the comparison to the result.
func (v *verifier) addComparison(
	name string, compare func(show func(done, total int64)) (consumerserver.Comparison, error),
) error {
	bar := v.display.Bar(name, 0)
	comparison, err := compare(bar.Set)
	if err != nil {
		bar.Abandon()
		return fmt.Errorf("verify %s: %w", name, err)
	}

	bar.Done()
	v.result.Projections = append(v.result.Projections, comparison)
	return nil
}

// conclude advises the operator, or rebuilds the projections that differ.
func (v *verifier) conclude() error {
	advice := v.env.Renaming(v.env.Stderr)
	drifted := v.result.drifted()
	switch {
	case v.result.OK:
		return nil
	case v.result.isLogInDoubt():
		fmt.Fprintln(advice, "The log itself may have lost or changed records, so the read models were not compared. "+
			"Do not rebuild anything: the history may be the only evidence. See docs/guides/verify.md.")
	case v.result.Logs == nil || len(drifted) == 0:
		fmt.Fprintln(advice, "Before you rebuild anything, check the log itself with `cqrsflow verify`.")
	case v.result.Logs.Counts[audit.InOldHistory] > 0:
		fmt.Fprintf(advice, "The history still has events that the log has lost. Save what you need: "+
			"`cqrsflow projection rebuild %s` removes them. See docs/runbook/losses.md.\n",
			strings.Join(drifted, " "))
	case !v.Heal:
		fmt.Fprintf(advice, "The log is consistent. `cqrsflow projection rebuild %s` replaces the rows with those "+
			"from the log.\n", strings.Join(drifted, " "))
	default:
		return v.rebuild(drifted)
	}

	return subcommand.Failed{}
}

func (v *verifier) rebuild(projections []string) error {
	heal := rebuildCmd{OpsFlags: v.OpsFlags, Projections: projections}
	env := *v.env
	if v.JSON { // The standard output already contains the JSON document.
		heal.JSON = false
		env.Stdout = env.Stderr
	}

	return heal.Run(&env)
}
