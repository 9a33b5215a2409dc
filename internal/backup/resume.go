package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// resumedConsumer is a consumer of the application, with its progress in the source.
type resumedConsumer struct {
	*consumerinfo.Progress
	consumerinfo.Resumption
}

// resumeConsumers returns the application's consumers with effects. After an import from another event store, they
// treat every imported event as handled.
func (r *Restorer) resumeConsumers() (all []resumedConsumer) {
	for _, consumer := range r.Program.Effects() {
		description := consumer.Describe()
		progress := consumerinfo.AllHandled(description)
		if r.lastManifest != nil {
			progress = consumerinfo.NewProgress(description, r.lastManifest.pendingOf(description))
		}

		all = append(all, resumedConsumer{Progress: progress, Resumption: consumer.Resume(progress)})
	}

	return all
}

// pendingOf returns the recorded work of a consumer.
func (m *manifest) pendingOf(consumer consumerinfo.Description) consumerinfo.Pending {
	pending := m.sectionOf(consumer)[consumer.Name]
	if pending.HasNeverRun() { // The consumer may have been unknown to the release that took the backup.
		pending = m.Others[consumer.Name]
	}

	pending.HasLostPosition = consumer.IsTransactional && slices.Contains(m.LostPositions, consumer.Name)
	return pending
}

// planConsumers shows an event to the consumers during the first pass, and counts the events that they will handle.
func (r *Restorer) planConsumers(e consumerinfo.RestoredEvent) error {
	for _, consumer := range r.consumers {
		if err := r.checkDrained(consumer, e); err != nil {
			return err
		}

		if consumer.Plan(e) {
			r.Pending[consumer.Name]++
		}

		beginsAtStart := consumer.IsNew && consumer.BeginsAtStart
		if beginsAtStart && consumer.Wants(e.Restored.Address().Log(), e.Restored.Type) {
			r.FromStart[consumer.Name]++
		}
	}

	return nil
}

// checkDrained returns an error if the restore changes addresses, and a consumer may have sent commands for an event
// that it has not finished. These commands would get new IDs, and so take effect again. For a transactional consumer,
// the backup records exactly which commands are missing.
func (r *Restorer) checkDrained(consumer resumedConsumer, e consumerinfo.RestoredEvent) error {
	if consumer.IsTransactional || (r.tenant == "" && len(r.renamed) == 0) {
		return nil
	}

	if status := consumer.StatusOf(e); !status.IsUnread && !status.IsDeadLetter {
		return nil
	}

	return fmt.Errorf("%w: the %s had not finished the event %s of %s, and --tenant and --rename-aggregate change the "+
		"IDs of its commands; let it catch up, retry or drop its dead letters, and repeat the backup",
		event.ErrInvalid, consumer.Description, e.Original.ID(), e.Original.Aggregate)
}

// restoredLog returns the new system as consumers see it.
func (r *Restorer) restoredLog() consumerinfo.RestoredLog {
	return consumerinfo.RestoredLog{
		System:      r.forConsumers(),
		Partitions:  r.partitions,
		Address:     r.address,
		PartitionOf: r.partitionOfStream,
	}
}

// finishConsumers stores where the consumers continue, and adds their records and their pauses to the last transaction.
func (w *writer) finishConsumers(ctx context.Context, ends offsets) (err error) {
	log := w.restoredLog()
	log.Ends = ends.Offsets()
	if log.TopicIDs, err = w.topology.RecordedTopicIDs(ctx); err != nil {
		return err
	}

	for _, consumer := range w.consumers {
		records, err := consumer.Finish(ctx, log)
		if err != nil {
			return fmt.Errorf("resume the %s: %w", consumer.Description, err)
		}

		w.records = append(w.records, records...)
	}

	for name, pause := range w.pauses() {
		w.records = append(w.records, consumerstate.PauseRecord(w.prefix, name, pause))
	}

	return nil
}

// pauses returns the consumers that are paused after the restore. The former system may have done their pending work
// after the backup, unless that backup was final.
func (r *Restorer) pauses() map[string]operator.Pause {
	if r.lastManifest == nil {
		return nil
	}

	if r.isClean() {
		return r.lastManifest.Pauses
	}

	loss := r.describeSource() + " was restored"
	return consumerstate.AfterLoss(r.lastManifest.Pauses, r.Program.NamesWithEffects(), loss)
}

// isClean reports whether the restore loses nothing. If the operator has chosen an increment, the system may have been
// opened again after it.
func (r *Restorer) isClean() bool {
	return r.lastManifest.IsFinal && len(r.lastManifest.Warnings) == 0 && r.Options.Increment == 0
}

// noteWaitingConsumers adds a note for each consumer that waits for an operator after the restore.
func (r *Restorer) noteWaitingConsumers() {
	for _, consumer := range r.consumers {
		if consumer.HasLostPosition {
			r.Notes = append(r.Notes, "Warning: "+consumer.Name+" had lost its position at the backup. It waits for "+
				"`cqrsflow consumer seek`.")
		}
	}

	if r.lastManifest == nil {
		return
	}

	for _, name := range slices.Sorted(maps.Keys(r.lastManifest.Pauses)) {
		r.Notes = append(r.Notes, name+" was paused at the backup, and stays paused until `cqrsflow consumer resume`.")
	}

	if names := r.Program.NamesWithEffects(); len(names) > 0 && !r.isClean() {
		r.Notes = append(r.Notes, LostDropsNote, consumerstate.LossNote(names))
	}
}

// missingConsumers returns the consumers in sections of the manifest that had run, but that the application lacks.
func (r *Restorer) missingConsumers(sections ...map[string]consumerinfo.Pending) (missing []string) {
	for _, section := range sections {
		for name, pending := range section {
			hasName := func(consumer resumedConsumer) bool { return consumer.Name == name }
			if !pending.HasNeverRun() && !slices.ContainsFunc(r.consumers, hasName) {
				missing = append(missing, name)
			}
		}
	}

	slices.Sort(missing)
	return missing
}

// checkReplacedConsumers returns an error if the application may have renamed a consumer, as a start would (ADR 43).
// The consumer would repeat or skip the work in the backup.
func (r *Restorer) checkReplacedConsumers() error {
	if r.lastManifest == nil {
		return nil
	}

	r.MissingConsumers = r.missingConsumers(r.lastManifest.BeforeCut, r.lastManifest.AfterCut)
	for _, consumer := range r.consumers {
		if !r.lastManifest.pendingOf(consumer.Description).HasNeverRun() {
			continue
		}

		for _, missing := range r.missingConsumers(r.lastManifest.sectionOf(consumer.Description)) {
			if !slices.Contains(r.Program.Removed, missing) {
				return fmt.Errorf("%w: this program lacks the consumer %[2]s of the backup, and %[3]s is new. If "+
					"%[2]s was renamed, it would repeat or skip work: keep the name. If it was removed, add "+
					"cqrsflow.Removed(%[2]q)", event.ErrConfig, missing, consumer.Name)
			}
		}
	}

	return nil
}
