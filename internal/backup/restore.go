package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// Options configures a restore.
type Options struct {
	// Path is the folder of a backup, or a file with another store's events, or a folder of such files.
	Path string
	// Increment is the number of the last increment to restore. 0 means the latest.
	Increment int
	// Tenant is assigned to the streams that have no tenant in the source, but need one in this application.
	Tenant string
	// WithoutTenants are tenants to leave out.
	WithoutTenants []string
	// WithoutAggregates are aggregate types to leave out, such as types that the application has dropped.
	WithoutAggregates []string
	// RenamedAggregates contains the new names of aggregate types, by their names in the backup.
	RenamedAggregates map[string]string
	// EmptyReadModels allows the restore to empty the read models in PostgreSQL that were built from another log.
	EmptyReadModels bool
}

// Restored is the result of a restore.
type Restored struct {
	// Increment is nil for another store's events.
	Increment *Increment `json:"increment,omitempty"`
	Events    int64      `json:"events"`
	// Partitions contains the number of partitions of each log.
	Partitions map[string]int32 `json:"partitions"`
	// FormerPartitions is the same for the source system. It is empty for another store's events.
	FormerPartitions map[string]int32 `json:"formerPartitions,omitempty"`
	// Pending is the number of events that each consumer had not finished, and will handle.
	Pending map[string]int64 `json:"pending,omitempty"`
	// FromStart lists the reactors and subscribers that have no progress in the backup and therefore begin with the
	// first event. Each value is the number of events that the consumer will handle.
	FromStart map[string]int64 `json:"fromStart,omitempty"`
	// MissingConsumers are the reactors and subscribers of the backup that the application does not have.
	MissingConsumers []string `json:"missingConsumers,omitempty"`
	// Encrypted is the number of events with personal fields that were clear text in the source.
	Encrypted int64 `json:"encrypted,omitempty"`
	// Notes are sentences about the restored state of features.
	Notes []string `json:"notes,omitempty"`
	Exclusions
	// AlreadyDone means that the restore had been completed earlier, and nothing was done now.
	AlreadyDone bool `json:"before,omitempty"`
	// Import is nil for a backup.
	Import *ImportReport `json:"import,omitempty"`
}

// restoreState is the progress of a restore, as stored in Kafka (topology.Topology.RestoreProgress).
type restoreState struct {
	Done bool `json:"done"`
	// Plan is a checksum of the data to write. It ensures that only the same restore can continue after an
	// interruption. Commands is the number of commands that have been written.
	Plan     string `json:"plan"`
	Commands int64  `json:"commands"`
	// Written contains the tallies of the written events, but only if the restore encrypts events. The new keys are
	// random, so the first pass cannot predict these tallies.
	Written map[event.Position]tally `json:"written,omitempty"`
}

// addWritten adds the events of the next transaction to s.Written.
func (s *restoreState) addWritten(events []*event.Envelope) {
	if s.Written == nil {
		s.Written = map[event.Position]tally{}
	}

	var buf []byte
	for _, e := range events {
		written := s.Written[partitionOf(e)]
		buf = written.add(e, buf)
		s.Written[partitionOf(e)] = written
	}
}

// Restorer performs one restore. It is not safe for concurrent use, and it cannot be reused after an error.
type Restorer struct {
	*system
	Options
	layout
	Restored
	// runs are the ordered sequences of commands in the source, which each pass merges (merge.go).
	runs []*run
	// manifests describes the increments, and lastManifest the last one. Both are nil for another store's events.
	manifests    []*manifest
	lastManifest *manifest
	// misread contains an error for each event type whose schema is incompatible with the one in the backup.
	misread map[string]error
	// want contains the expected number and checksum of the events in each new partition.
	want map[event.Position]tally
	// commandCounts is the number of commands in each new partition, and total is their sum.
	commandCounts map[event.Position]int64
	total         int64
	// planChecksum is the checksum of the plan; empty before Check.
	planChecksum string
	// state is the progress of the restore, which is also stored in Kafka.
	state restoreState
	// consumers is nil before Check.
	consumers []resumedConsumer
	// keys is nil before Check, and in a program without personal data.
	keys program.KeyRestorer
	// accounts is nil before Check, and if no accounts are restored.
	accounts *program.AccountsFile
}

// NewRestorer returns a Restorer, which must be closed.
func NewRestorer(s System, o Options) *Restorer {
	topics := s.Program.TopologyConfig(s.Settings)
	partitions := map[string]int32{}
	for _, log := range s.Program.Names() {
		partitions[log] = topics.PartitionsOf(log)
	}

	return &Restorer{
		system:  &system{System: s},
		Options: o,
		layout: layout{
			types:      aggregates.ByName(s.Program.Types),
			partitions: partitions,
			eventBytes: int(s.Settings.Processor.EventBytes),
			tenant:     o.Tenant,
			renamed:    o.RenamedAggregates,
		},
	}
}

// Close removes the Restorer's temporary files, and closes its connections. It may be called more than once.
func (r *Restorer) Close() {
	discardRuns(r.runs)
	r.runs = nil
	if r.keys != nil {
		r.keys.Close()
		r.keys = nil
	}
}

// Check returns the errors that Run would return because of the files, the options or the application. It needs no
// server, but looks for the keys of personal data in PostgreSQL if the settings have its address. After a successful
// Check, Run does not repeat the checks.
func (r *Restorer) Check(ctx context.Context) error {
	if err := r.checkKeyOptions(); err != nil {
		return err
	}

	if err := r.checkAccounts(); err != nil {
		return err
	}

	if err := r.Program.TopologyConfig(r.Settings).CheckLogPartitions(r.Program.Names()); err != nil {
		return err
	}

	if err := r.checkRenamed(); err != nil {
		return err
	}

	if err := r.openSource(ctx); err != nil {
		return err
	}

	r.consumers = r.resumeConsumers()
	if err := r.checkReplacedConsumers(); err != nil {
		return err
	}

	if err := r.checkPersonalStores(); err != nil {
		return err
	}

	planChecksum, err := r.plan(ctx)
	if err != nil {
		return err
	}

	if err := r.checkKeys(ctx); err != nil {
		return err
	}

	r.planChecksum = planChecksum
	return nil
}

// Run creates the topics of a system that has no events, and writes the source's events to them. It checks everything
// before it writes anything. No role starts until Run has succeeded. After an interruption, a new Restorer with the
// same arguments continues the restore. After a success, such a Restorer does nothing.
//
// Each attempt is recorded as an operation, so ctx needs an author (jobs.WithAuthor).
func (r *Restorer) Run(ctx context.Context) (_ *Restored, err error) {
	action := jobs.Action{Verb: restoreVerb, Author: jobs.AuthorOf(ctx)}
	if err := action.Check(); err != nil {
		return nil, err
	}

	if r.system, err = r.connect(); err != nil {
		return nil, err
	}
	defer r.client.Close()
	if r.hasProgressInPostgres() || r.Program.KeyBackup() != nil || r.EmptyReadModels {
		const purpose = "a restore of subscribers or personal data, or with --empty-read-models,"
		if err := r.Settings.RequireKeys(purpose, "postgres.url"); err != nil {
			return nil, err
		}
	}

	if err := r.prepare(ctx); err != nil {
		return nil, err
	}

	r.Partitions = r.partitions
	r.AlreadyDone = r.state.Done
	if !r.state.Done {
		if err := r.writeAll(ctx); err != nil {
			return nil, err
		}
	}

	r.noteWaitingConsumers()
	return &r.Restored, nil
}

// prepare checks the source and the target. It then begins a new restore, or verifies that the restore recorded in
// Kafka uses the same source and options.
func (r *Restorer) prepare(ctx context.Context) error {
	begun, err := r.loadState(ctx)
	if err != nil {
		return err
	}

	// Check the target before the source, because that is much quicker.
	if !begun {
		if err := r.checkEmpty(ctx); err != nil {
			return err
		}
	}

	if r.planChecksum == "" {
		if err := r.Check(ctx); err != nil {
			return err
		}
	}

	if err := r.checkFeatures(); err != nil {
		return err
	}

	samePlan := r.state.Plan == r.planChecksum
	switch {
	case !begun:
		return r.begin(ctx)
	case !samePlan && r.state.Done:
		return fmt.Errorf("%w: the system has the events of another restore: choose another prefix, or an empty "+
			"Kafka; for dev, add --reset", event.ErrConfig)
	case !samePlan:
		return fmt.Errorf("%w: a restore with other files or flags was interrupted: repeat that one, choose another "+
			"prefix, or delete the topics %s.*", event.ErrConfig, r.prefix)
	case r.state.Done:
		// The topics may have been lost since the restore was completed.
		_, err := r.topology.Check(ctx)
		return err
	}

	return nil
}

// loadState reads the progress of an earlier attempt from Kafka into r.state. begun is false if there was no attempt.
func (r *Restorer) loadState(ctx context.Context) (begun bool, err error) {
	text, err := r.topology.RestoreProgress(ctx)
	if text == nil || err != nil {
		return false, err
	}

	return true, json.Unmarshal(text, &r.state)
}

// checkEmpty returns an error if Kafka already contains events, or if PostgreSQL contains read models of another log
// that may not be emptied.
func (r *Restorer) checkEmpty(ctx context.Context) error {
	if err := r.topology.CheckEmpty(ctx); err != nil {
		return err
	}

	if err := r.checkSurvivingOperations(ctx); err != nil {
		return err
	}
	if !r.Settings.Has("postgres.url") || r.EmptyReadModels {
		return nil
	}

	store, err := consumerserver.OpenMigratedStore(ctx, r.Settings, r.Logger)
	if err != nil {
		return err
	}
	defer store.Close()

	filled, err := store.Topics(ctx)
	if len(filled) > 0 {
		return fmt.Errorf("%w: PostgreSQL has read models with the prefix %s, from another log: if no system uses "+
			"them any more, add --empty-read-models", event.ErrConfig, r.prefix)
	}

	return err
}

// openSource checks the files at r.Path, and sets r.runs to the sequences of commands in them.
func (r *Restorer) openSource(ctx context.Context) error {
	files, err := foreignFiles(r.Path)
	if err != nil {
		return err
	}

	var manifests []*manifest
	if len(files) == 0 {
		if manifests, err = readManifests(r.Path, r.Options.Increment); err != nil {
			return err
		}
	}

	switch {
	case len(manifests) > 0:
		return r.openBackup(ctx, manifests)
	case r.Options.Increment != 0:
		return fmt.Errorf("%w: %s is no backup, so it has no increments", event.ErrInvalid, r.Path)
	case len(files) > 0 && len(r.renamed) > 0:
		return fmt.Errorf("%w: --rename-aggregate needs a backup; change the names in %s", event.ErrInvalid, r.Path)
	case len(files) == 0:
		return fmt.Errorf("%w: %s has neither a complete backup nor files *.jsonl", event.ErrInvalid, r.Path)
	}

	return r.sortForeign(ctx, files)
}

// openBackup sets the runs of a backup, verifies its files, and compares its schemas with the application's.
func (r *Restorer) openBackup(ctx context.Context, manifests []*manifest) (err error) {
	r.manifests = manifests
	r.lastManifest = manifests[len(manifests)-1]
	r.runs = runsOf(manifests)
	r.Restored.Increment = new(r.lastManifest.describe(len(manifests)))
	r.FormerPartitions = r.lastManifest.partitionCounts()

	if err := verify(ctx, r.System, manifests); err != nil {
		return err
	}

	r.misread, err = misreadTypes(r.lastManifest, r.Program.Types)
	return err
}

// eachRestoredCommand calls visit with every command that is restored. visit gets the original command, and its events
// in their restored form. The commands of each partition are numbered from 0.
func (r *Restorer) eachRestoredCommand(
	ctx context.Context,
	exclusions *excluder,
	visit func(cmd *command, placed []event.Envelope) error,
) error {
	r.commandCounts = map[event.Position]int64{}
	defer exclusions.origins.Close()
	return r.eachCommand(func(cmd *command) (err error) {
		isRestored := exclusions.apply(cmd)
		if err := exclusions.origins.Err(); err != nil {
			return err
		}
		if !isRestored {
			return ctx.Err()
		}

		if err := r.checkKeyNotAdded(cmd); err != nil {
			return err
		}

		placed := make([]event.Envelope, len(cmd.events))
		for i := range placed {
			if err := r.misread[cmd.events[i].Type]; err != nil {
				return err
			}

			if err := r.checkNotEncrypted(&cmd.events[i]); err != nil {
				return err
			}

			if placed[i], err = r.place(cmd.events[i]); err != nil {
				return r.withExclusionHint(err, &cmd.events[i])
			}

			placed[i].CommandOffset = r.commandCounts[partitionOf(&placed[i])]
		}

		r.commandCounts[partitionOf(&placed[0])]++
		return errors.Join(ctx.Err(), visit(cmd, placed))
	})
}

// withExclusionHint adds a hint about --without-aggregate to err if the event refers to an aggregate type that the
// application does not define.
func (l *layout) withExclusionHint(err error, e *event.Envelope) error {
	for _, name := range []string{e.Aggregate, e.Target().Aggregate} {
		if l.typeOf(name) == nil {
			return fmt.Errorf("%w; if it was renamed, add --rename-aggregate %s=NEW; to restore without its events, "+
				"add --without-aggregate %[2]s", err, name)
		}
	}

	return err
}

// progressInterval is the number of commands between two progress reports while the plan is computed.
const progressInterval = 1000

// plan is the first pass over the source. It checks all events without writing any, and returns a checksum of the data
// that would be written.
func (r *Restorer) plan(ctx context.Context) (string, error) {
	r.want = map[event.Position]tally{}
	var buf []byte
	survey := newImportSurvey(r.types)
	defer survey.close()
	tenantAssigned := false
	excluded := newExcluder(r.Options)
	for _, name := range r.Program.Removed { // The backup may have left such a type out already.
		excluded.foundAggregates[name] = true
	}

	r.Pending = map[string]int64{}
	r.FromStart = map[string]int64{}
	err := r.eachRestoredCommand(ctx, excluded, func(cmd *command, placed []event.Envelope) error {
		r.total++
		if r.total%progressInterval == 0 {
			r.Progress("checking", r.total, 0)
		}

		if placed[0].Tenant != cmd.events[0].Tenant {
			tenantAssigned = true
		}

		partition := partitionOf(&placed[0])
		want := r.want[partition]
		if !cmd.isEventless() {
			for i := range placed {
				buf = want.add(&placed[i], buf)
				r.Events++
				restored := consumerinfo.RestoredEvent{Log: cmd.log, Original: &cmd.events[i], Restored: &placed[i]}
				if err := r.planConsumers(restored); err != nil {
					return err
				}
			}
		}

		r.want[partition] = want
		if r.Import != nil {
			return survey.add(ctx, placed)
		}

		return nil
	})
	r.Progress("checking", r.total, r.total)
	if err != nil {
		return "", err
	}

	if err := excluded.checkUsed(); err != nil {
		return "", err
	}

	switch {
	case r.lastManifest == nil && r.total == 0: // for example after a failed export
		return "", fmt.Errorf("%w: %s has no events", event.ErrInvalid, r.Path)
	case r.tenant != "" && !tenantAssigned:
		return "", fmt.Errorf(
			"%w: --tenant %s has no effect: it is for streams that had no tenant, and need one in this program",
			event.ErrInvalid, r.tenant)
	}

	r.Exclusions = excluded.Exclusions
	if r.Import != nil {
		if err := survey.complete(ctx, r.Import); err != nil {
			return "", err
		}
	}

	return r.computePlanChecksum(), nil
}

// computePlanChecksum returns the value for restoreState.Plan. The value is stored, so its input must not change.
func (r *Restorer) computePlanChecksum() string {
	lines := []string{fmt.Sprint(r.total, r.partitions)}
	for at, t := range r.want {
		lines = append(lines, fmt.Sprint(at, t))
	}

	if r.lastManifest != nil {
		lines = append(lines, r.lastManifest.sum)
	}

	slices.Sort(lines)
	return checksum([]byte(strings.Join(lines, "\n")))
}

// begin records in Kafka that a restore is in progress. It runs before the topics are created, so that no role can
// start with incomplete topics.
func (r *Restorer) begin(ctx context.Context) error {
	if err := r.checkEmpty(ctx); err != nil { // Check again, because the first pass may have taken a long time.
		return err
	}

	if r.EmptyReadModels && r.Settings.Has("postgres.url") {
		if _, err := EmptyReadModels(ctx, r.Settings, r.Program, r.Logger); err != nil {
			return err
		}
	}

	r.state = restoreState{Plan: r.planChecksum}
	return r.topology.BeginRestore(ctx, r.state.marshal())
}

func (s *restoreState) marshal() []byte {
	text, _ := json.Marshal(s) // none of the field types can fail to marshal
	return text
}
