// Package edits adapts the data of `cqrsflow dev` to a program that has been edited. The checks that protect production
// would stop `dev` after most edits of a schema, and comparing schemas would miss changed handlers. So the computed
// data is discarded, and the roles start as usual, without a mode for development.
//
// # Steps
//
// These steps run when the embedded servers have started, and before any role starts:
//
//  1. Add the logs of --reset-aggregate to the pending resets, which are a file (pending.go).
//  2. Delete the pending logs, and the data that refers to their events (reset.go).
//  3. If a log is pending, or the executable has changed, discard everything that the application's code has computed
//     from the events (refold.go). Then store the checksum of the executable.
//  4. When the process has created the topics again, position the consumers at their start, and delete the file of the
//     pending resets (reset.go).
//
// # Invariants
//
//   - Nothing is changed unless both Kafka and PostgreSQL are embedded.
//   - Each step can be repeated, and no role runs while a reset is pending. So the next start completes an interrupted
//     reset, with or without the flag.
//   - Only a reset deletes events, or the progress of consumers that have effects.
//
// So `dev` never needs a higher decider.Version, and a test of an upgrade must use `serve` or cqrsflow.New.
package edits

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
	"github.com/cqrsflow/cqrsflow/internal/kafka/evolution"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

// The files are in the folder of the embedded Kafka, so that they are deleted together with the events.
const (
	// checksumFile contains the checksum of the executable that has computed the stored states and rows.
	checksumFile = "executable.crc32"
	// pendingFile contains the pending resets.
	pendingFile = "pending-resets.json"
)

// Plan returns the function that runs the steps 1 to 3 when the embedded Kafka has started. Call Plan before the
// embedded servers add their addresses to the settings. The error wraps event.ErrConfig if the process is asked to
// reset an aggregate type, but uses an external server.
func Plan(prog *program.Program, host *process.Host) (func(context.Context) (notes []string, err error), error) {
	ownsAllData := host.Standalone && host.Local && !host.Settings.Has("postgres.url")
	if ownsAllData {
		return func(ctx context.Context) ([]string, error) { return adapt(ctx, prog, host) }, nil
	}

	if len(host.Embedding.ResetAggregates) > 0 {
		return nil, fmt.Errorf(
			"%w: --reset-aggregate changes only dev's embedded servers, but %s or %s names another server",
			event.ErrConfig, host.Settings.Name("postgres.url"), host.Settings.Name("kafka.brokers"))
	}

	return func(context.Context) ([]string, error) { return nil, leaveUnchanged(prog, host) }, nil
}

// dev is a process with an embedded Kafka.
type dev struct {
	*process.Host
	Program *program.Program
	prefix  string
	pending pendingResets
}

// newDev reads the pending resets of a process.
func newDev(prog *program.Program, host *process.Host) (*dev, error) {
	d := &dev{Host: host, Program: prog, prefix: host.Settings.General.Prefix}
	return d, d.readPending()
}

// editor changes the data of a dev before the process has its own Kafka client, which must not see the topics that are
// about to be deleted.
type editor struct {
	*dev
	client  *kgo.Client
	admin   *kadm.Client
	history evolution.History
}

// leaveUnchanged replaces the steps in a process that does not adapt the data. It deletes the checksum, because the
// process is about to store states that another executable must not trust.
func leaveUnchanged(prog *program.Program, host *process.Host) error {
	d, err := newDev(prog, host)
	if err != nil {
		return err
	}

	if len(d.pending) > 0 {
		return fmt.Errorf("%w: a reset of the data in %s was interrupted: to complete it, run `dev` without %s",
			event.ErrConfig, d.Settings.General.Data, d.Settings.Name("postgres.url"))
	}

	return d.removeFile(checksumFile)
}

// adapt runs the steps 1 to 3.
func adapt(ctx context.Context, prog *program.Program, host *process.Host) ([]string, error) {
	data, err := newDev(prog, host)
	if err != nil {
		return nil, err
	}

	client, err := data.newClient()
	if err != nil {
		return nil, err
	}
	defer client.Close()

	history := evolution.History{Client: client, Prefix: data.prefix}
	d := &editor{dev: data, client: client, admin: kadm.NewClient(client), history: history}
	if err := d.addPending(ctx); err != nil {
		return nil, err
	}

	checksum, err := process.Executable()
	if err != nil {
		return nil, err
	}

	stored, err := d.readFile(checksumFile)
	if err != nil {
		return nil, err
	}
	if string(stored) == checksum && len(d.pending) == 0 {
		return nil, nil
	}

	// Without this, the former executable would trust the data that an interrupted run has left half discarded.
	if err := d.removeFile(checksumFile); err != nil {
		return nil, err
	}

	notes, err := d.discard(ctx)
	if err != nil {
		return nil, err
	}

	return notes, safefile.ReplaceFile(d.pathOf(checksumFile), []byte(checksum))
}

// discard deletes the pending logs, and all data that was computed from events.
func (d *editor) discard(ctx context.Context) (notes []string, err error) {
	hasRun, err := topology.Exists(ctx, d.client, topology.SchemasTopic(d.prefix))
	if err != nil {
		return nil, fmt.Errorf("look for the data of earlier runs: %w", err)
	}
	if !hasRun {
		return nil, nil
	}

	for _, log := range d.pending.logs() {
		if err := d.deleteLog(ctx, log); err != nil {
			return nil, fmt.Errorf("reset %s: %w", log, err)
		}
	}

	if err := d.refold(ctx); err != nil {
		return nil, fmt.Errorf("discard the states and read models of the former program: %w", err)
	}

	return []string{refoldNote}, nil
}

// newClient returns a client of the embedded Kafka that writes each record to the partition that the record names.
func (d *dev) newClient(more ...kgo.Opt) (*kgo.Client, error) {
	return d.Settings.Kafka.NewClient(append(more, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
}

func (d *dev) pathOf(file string) string {
	return filepath.Join(d.Settings.General.Data, datadir.Kafka, file)
}

// readFile returns nil if the file does not exist.
func (d *dev) readFile(file string) ([]byte, error) {
	content, err := os.ReadFile(d.pathOf(file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	return content, err
}

// removeFile succeeds if the file does not exist.
func (d *dev) removeFile(file string) error {
	err := os.Remove(d.pathOf(file))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	return err
}
