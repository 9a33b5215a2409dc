package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/consumers/runner/pgstore"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
)

// Options say what to restore.
type Options struct {
	// Path is the folder of a backup, or a file with another store's events, or a folder of such files.
	Path string
	// Increment is the last one to restore; 0 for the latest.
	Increment int
	// Tenant is that of the streams that have none, but need one in this program. Without are tenants to leave out.
	Tenant         string
	WithoutTenants []string
	// WithoutAggregates are aggregate types to leave out, such as those that the program has dropped.
	WithoutAggregates []string
	// EmptyReadModels permits emptying the read models that PostgreSQL has from another log.
	EmptyReadModels bool
}

// Restored is the result of a restore.
type Restored struct {
	// Increment is nil for another store's events.
	Increment  *Increment `json:"increment,omitempty"`
	Events     int64      `json:"events"`
	Partitions int32      `json:"partitions"`
	// FormerPartitions is the number that the system of the backup had; 0 for another store's events.
	FormerPartitions int32 `json:"formerPartitions,omitempty"`
	// PendingReactions is the number of events that each reactor still has to react to.
	PendingReactions map[string]int64 `json:"owed"`
	// Pending is the number of events that each subscriber had not read, and will be called for.
	Pending map[string]int64 `json:"pending,omitempty"`
	// FromStart is the number of events for each reactor or subscriber that has no progress in the backup, and begins
	// with the first event.
	FromStart map[string]int64 `json:"fromStart,omitempty"`
	// MissingConsumers are the reactors and subscribers of the backup that the program does not have.
	MissingConsumers []string `json:"missingConsumers,omitempty"`
	Exclusions
	// AlreadyDone means that the restore had been completed earlier, and nothing was done now.
	AlreadyDone bool `json:"before,omitempty"`
	// Import is nil for a backup.
	Import *ImportReport `json:"import,omitempty"`
}

// state is the record of a restore in Kafka (topology.Topology.Restore).
type state struct {
	Done bool `json:"done"`
	// Plan is a checksum of what is to be written, by which only the same restore can continue. Commands is how many
	// are written.
	Plan     string           `json:"plan"`
	Commands int64            `json:"commands"`
	Owed     map[string]int64 `json:"owed"`
}

// Restorer is one restore. It is not safe for concurrent use, nor of any use after an error.
type Restorer struct {
	*system
	Options
	layout
	Restored
	runs []*run
	// last is the manifest of the last increment; nil for another store's events.
	last *manifest
	// misread has an error for each event type whose schema is incompatible with the one in the backup.
	misread map[string]error
	// want is what each new partition gets, and numbers how many commands. total is the sum of these.
	want    map[event.Position]tally
	numbers map[event.Position]int64
	total   int64
	// planned is the checksum of the plan; empty before Check.
	planned string
	state   state
	// backlogs are those of the subscribers that get checkpoints.
	backlogs []*backlog
}

// NewRestorer returns a Restorer, which must be closed.
func NewRestorer(s System, o Options) *Restorer {
	return &Restorer{
		system:  &system{System: s},
		Options: o,
		layout: layout{
			types: program.ByName(s.Program.Types), partitions: int32(s.Settings.Topology.Partitions),
			eventBytes: int(s.Settings.Processor.EventBytes), tenant: o.Tenant,
		},
	}
}

// Close removes its temporary files. It may be repeated.
func (r *Restorer) Close() {
	for _, run := range r.runs {
		if run.sorted != nil { // nothing in it is needed, so errors do not matter
			_, _ = run.sorted.Close(), os.Remove(run.sorted.Name())
		}
	}

	r.runs = nil
}

// Check returns the errors that Run would have because of the files, the options or the program. It needs no server,
// and Run does not repeat it.
func (r *Restorer) Check(ctx context.Context) (err error) {
	if err = r.open(ctx); err == nil {
		r.planned, err = r.plan(ctx)
	}

	return err
}

// Run fills a system that has no events, and creates its topics. Everything is checked before anything is written. No
// role starts until it has returned nil; after an interruption, another Restorer with the same arguments continues, and
// after a success, it does nothing.
func (r *Restorer) Run(ctx context.Context) (_ *Restored, err error) {
	if r.system, err = r.connect(); err != nil {
		return nil, err
	}
	defer r.client.Close()
	if len(r.Program.Subscribers) > 0 || r.EmptyReadModels {
		if err := r.Settings.RequireKeys("a restore of subscribers, or with --empty-read-models,",
			"postgres.url"); err != nil {
			return nil, err
		}
	}

	begun, err := r.load(ctx)
	if err == nil && !begun { // first, because it is quick
		err = r.vacant(ctx)
	}
	if err == nil && r.planned == "" {
		err = r.Check(ctx)
	}

	r.Partitions = r.partitions
	r.AlreadyDone = r.state.Done
	switch {
	case err != nil:
	case begun && r.state.Plan != r.planned && r.state.Done:
		err = fmt.Errorf("%w: the system has the events of another restore: choose another prefix, or an empty "+
			"Kafka; for dev, add --reset", event.ErrConfig)
	case begun && r.state.Plan != r.planned:
		err = fmt.Errorf("%w: a restore with other files or flags was interrupted: repeat that one, choose another "+
			"prefix, or delete the topics %s.*", event.ErrConfig, r.prefix)
	case !begun:
		err = r.begin(ctx)
	case r.state.Done: // its topics may have been lost since
		_, err = r.topology.Check(ctx)
	}

	if err == nil && !r.state.Done {
		err = r.fill(ctx)
	}

	r.PendingReactions = r.state.Owed
	if err != nil {
		return nil, err
	}

	return &r.Restored, nil
}

// load reads the state of a restore that has begun.
func (r *Restorer) load(ctx context.Context) (begun bool, err error) {
	text, err := r.topology.RestoreProgress(ctx)
	if text == nil || err != nil {
		return false, err
	}

	return true, json.Unmarshal(text, &r.state)
}

// vacant returns an error if the restore would overwrite or contradict anything.
func (r *Restorer) vacant(ctx context.Context) error {
	if err := r.topology.CheckEmpty(ctx); err != nil || !r.Settings.Has("postgres.url") || r.EmptyReadModels {
		return err
	}

	if err := pgstore.Migrate(ctx, app.StoreConfig(r.Settings, r.Logger)); err != nil {
		return err
	}

	return r.withStore(ctx, func(store *pgstore.Store) error {
		filled, err := store.Topics(ctx)
		if len(filled) > 0 {
			return fmt.Errorf("%w: PostgreSQL has read models with the prefix %s, from another log: if no system "+
				"uses them any more, add --empty-read-models", event.ErrConfig, r.prefix)
		}

		return err
	})
}

// open finds the runs, and checks the files.
func (r *Restorer) open(ctx context.Context) error {
	files, err := foreignFiles(r.Path)
	if err != nil {
		return err
	}

	var manifests []*manifest
	if len(files) == 0 {
		if manifests, err = open(r.Path, r.Options.Increment); err != nil {
			return err
		}
	}

	switch {
	case len(manifests) > 0:
		r.last = manifests[len(manifests)-1]
		r.runs = runsOf(manifests)
		r.Restored.Increment = new(r.last.describe(len(manifests)))
		for _, p := range r.last.Parts {
			r.FormerPartitions = max(r.FormerPartitions, p.Partition+1)
		}

		if err := verify(ctx, r.System, manifests); err != nil {
			return err
		}

		r.misread, err = misreadTypes(r.last, r.Program.Types)
		return err
	case r.Options.Increment != 0:
		return fmt.Errorf("%w: %s is no backup, so it has no increments", event.ErrInvalid, r.Path)
	case len(files) == 0:
		return fmt.Errorf("%w: %s has neither a complete backup nor files *.jsonl", event.ErrInvalid, r.Path)
	}

	return r.sortForeign(ctx, files)
}

// each calls f with every command that is restored: as it was, and its events as they will be. The commands of each
// partition are numbered from 0.
func (r *Restorer) each(ctx context.Context, x *excluder, f func(c *command, placed []event.Envelope) error) error {
	r.numbers = map[event.Position]int64{}
	return r.eachCommand(func(c *command) (err error) {
		if !x.apply(c) {
			return ctx.Err()
		}

		placed := make([]event.Envelope, len(c.events))
		for i := range placed {
			if err := r.misread[c.events[i].Type]; err != nil {
				return err
			}

			if placed[i], err = r.place(c.events[i]); err != nil {
				return r.withExclusionHint(err, &c.events[i])
			}

			placed[i].CommandOffset = r.numbers[partitionOf(&placed[i])]
		}

		r.numbers[partitionOf(&placed[0])]++
		return errors.Join(ctx.Err(), f(c, placed))
	})
}

// withExclusionHint adds the option for dropped aggregate types to an error about an event of such a type.
func (l *layout) withExclusionHint(err error, e *event.Envelope) error {
	for _, name := range []string{e.Aggregate, e.Subject().Aggregate} {
		if l.types[name] == nil {
			return fmt.Errorf("%w; to restore without its events, add --without-aggregate %s", err, name)
		}
	}

	return err
}

// plan checks all events without writing any, and returns a checksum of what would be written.
func (r *Restorer) plan(ctx context.Context) (string, error) {
	r.want = map[event.Position]tally{}
	var buf []byte
	survey := newImportSurvey(r.types)
	assigned := r.tenant == ""
	excluded := newExcluder(r.Options)
	effects := r.newForecast()
	err := r.each(ctx, excluded, func(c *command, placed []event.Envelope) error {
		effects.add(c, placed)
		r.total++
		if r.total%1000 == 0 {
			r.Progress("checking", r.total, 0)
		}

		assigned = assigned || placed[0].Tenant != c.events[0].Tenant
		t := r.want[partitionOf(&placed[0])]
		for i := 0; i < len(placed) && !c.eventless(); i++ {
			buf = t.add(&placed[i], buf)
			r.Events++
		}

		r.want[partitionOf(&placed[0])] = t
		if r.Import != nil {
			survey.add(placed)
		}

		return nil
	})
	r.Progress("checking", r.total, r.total)
	if err == nil {
		err = excluded.checkUsed()
	}

	switch {
	case err != nil:
		return "", err
	case r.last == nil && r.total == 0: // as after an export that has failed
		return "", fmt.Errorf("%w: %s has no events", event.ErrInvalid, r.Path)
	case !assigned:
		return "", fmt.Errorf(
			"%w: --tenant %s has no effect: it is for streams that had no tenant, and need one in this program",
			event.ErrInvalid, r.tenant)
	}

	r.Exclusions = excluded.Exclusions
	r.backlogs = effects.backlogs
	r.Pending = effects.pending
	r.FromStart = effects.fromStart
	r.MissingConsumers = r.missingConsumers()
	if r.Import != nil {
		survey.complete(r.Import)
	}

	lines := []string{fmt.Sprint(r.total, r.partitions)}
	for at, t := range r.want {
		lines = append(lines, fmt.Sprint(at, t))
	}

	if r.last != nil {
		lines = append(lines, r.last.sum)
	}

	return checksum([]byte(strings.Join(slices.Sorted(slices.Values(lines)), "\n"))), nil
}

// begin records that a restore is under way, before there are topics that a role could start on.
func (r *Restorer) begin(ctx context.Context) error {
	if err := r.vacant(ctx); err != nil { // again, because the plan may have taken long
		return err
	}

	if r.EmptyReadModels && r.Settings.Has("postgres.url") {
		if _, err := app.EmptyReadModels(ctx, r.Settings, r.Program, r.Logger); err != nil {
			return err
		}
	}

	r.state = state{Plan: r.planned, Owed: map[string]int64{}}
	return r.topology.BeginRestore(ctx, r.state.text())
}

func (s *state) text() []byte {
	text, _ := json.Marshal(s) // it has nothing that could fail
	return text
}
