package schedule

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/consumers/schedule/internal/scheduler"
	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/postgres/pgschema"
)

// recovered implements app.Feature.Recovered. A schedule cannot tell whether the events of a run were lost, so it keeps
// its progress, and the operator is told which runs may be affected.
func recovered(ctx context.Context, system app.BackupSystem, loss app.LogLoss) (notes []string, err error) {
	jobs, err := jobsOf(system.Program)
	if err != nil {
		return nil, err
	}

	database := system.Settings.Postgres.Database()
	names := pgschema.Names{Prefix: system.Settings.General.Prefix}
	if err := scheduler.Migrate(ctx, database, names); err != nil {
		return nil, err
	}

	conn, err := database.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(ctx) }()

	all, err := scheduler.ReadProgress(ctx, conn, names)
	if err != nil {
		return nil, err
	}

	intactUntil := loss.Since
	if loss.Copied {
		intactUntil = loss.LastEvent
	}

	for _, job := range jobs {
		i := slices.IndexFunc(all, func(p scheduler.Progress) bool { return p.Name == job.Name })
		switch {
		case i >= 0:
			notes = append(notes, recoveryNote(job, all[i].DoneUntil, intactUntil))
		case loss.Copied && !intactUntil.IsZero():
			// Without a row, the schedule would skip the occurrences between the failure and its first start.
			if err := scheduler.AddProgress(ctx, conn, names, job.Name, intactUntil); err != nil {
				return notes, err
			}

			notes = append(notes, fmt.Sprintf("The schedule %s has no progress in this database, so it continues at "+
				"the last copied event. %s", job.Name, recoveryNote(job, intactUntil, intactUntil)))
		}
	}

	return notes, nil
}

// recoveryNote counts the occurrences that a schedule catches up, and those that have run after the log's intact part.
func recoveryNote(job scheduler.Job, doneUntil, intactUntil time.Time) string {
	note := fmt.Sprintf("The schedule %s runs the %d occurrences since %s; `schedule reset` skips them.",
		job.Name, countOccurrences(job, doneUntil, time.Now()), doneUntil.UTC().Format(time.RFC3339))
	if intactUntil.IsZero() {
		return note + " Its earlier runs are not repeated, although their events may be lost."
	}

	if lost := countOccurrences(job, intactUntil, doneUntil); lost > 0 {
		note += fmt.Sprintf(" Its %d earlier occurrences after %s are not repeated, although their events may be lost.",
			lost, intactUntil.UTC().Format(time.RFC3339))
	}

	return note
}

// countOccurrences returns the number of occurrences after from, up to and including to.
func countOccurrences(job scheduler.Job, from, to time.Time) (count int) {
	for at := job.Calendar.Next(from); at.After(from) && !at.After(to); at = job.Calendar.Next(at) {
		count++
	}

	return count
}
