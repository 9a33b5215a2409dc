package personaldata

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// A version of a read model that nothing updates receives no Forgotten events. Retired versions, and the versions of
// interrupted verifications, are therefore dropped after a while. Other versions may still have readers, or may be
// needed again, so the receipt only names them.

const (
	// unusedVersionAge is how long a retired version is available for a rollback.
	unusedVersionAge = 7 * 24 * time.Hour
	// dropInterval is the time between two searches for unused versions.
	dropInterval = time.Hour
)

// startDroppingVersions makes the role "project" drop the unused versions that have personal data.
func startDroppingVersions(services *program.Services) {
	services.Group.Go(lifecycle.Intake, "unused versions with personal data", func(ctx context.Context) error {
		for {
			if err := dropUnusedVersions(ctx, services); err != nil && ctx.Err() == nil {
				services.Log.Error("cannot drop unused versions of read models, which may contain erased personal data",
					"error", err)
			}

			if backoff.Sleep(ctx, dropInterval) != nil {
				return nil
			}
		}
	})
}

// dropUnusedVersions drops the versions that have read personal data and have been unused for unusedVersionAge. A
// search index deletes the documents of its dropped versions by itself.
func dropUnusedVersions(ctx context.Context, services *program.Services) error {
	versions, err := services.Consumers.Store.CopiesOf(ctx, services.Program.PersonalLogs())
	if err != nil {
		return err
	}

	consumers := services.Program.Consumers(services.Settings)
	versions = slices.DeleteFunc(versions, func(version consumerserver.Copy) bool {
		return isWithoutPersonalData(version, consumerOf(version, consumers))
	})

	cutoff := time.Now().Add(-unusedVersionAge) // PostgreSQL records the real time, not the application's
	var errs []error
	for _, version := range versions {
		if version.UnusedSince.IsZero() || version.UnusedSince.After(cutoff) {
			continue
		}

		dropped, err := services.Consumers.Store.DropUnused(ctx, version.Projection, version.Version, cutoff)
		errs = append(errs, err)
		if dropped {
			services.Log.Info("dropped an unused version of a read model, because it may contain erased personal data",
				"projection", version.Projection, "version", version.Version)
		}
	}

	return errors.Join(errs...)
}

// findVersionRemainders returns the remainders in the versions of read models that have read the logs.
func findVersionRemainders(ctx context.Context, services *program.Services, logs []string) ([]Remainder, error) {
	if services.Consumers.Store == nil {
		return []Remainder{{
			Place: placeVersion,
			Description: "Versions of read models that are not updated keep the data. Only a process with the role " +
				"api or project can list them.",
		}}, nil
	}

	// A log that the program lacks may be one of the logs under a former name.
	former, err := services.Consumers.Store.Logs(ctx)
	if err != nil {
		return nil, err
	}

	former = slices.DeleteFunc(former, func(log string) bool { return slices.Contains(services.Program.Names(), log) })
	versions, err := services.Consumers.Store.CopiesOf(ctx, slices.Concat(logs, former))
	if err != nil {
		return nil, err
	}

	consumers := services.Program.Consumers(services.Settings)
	var remainders []Remainder
	for _, version := range versions {
		if remainder, ok := versionRemainder(version, consumerOf(version, consumers), time.Now()); ok {
			remainders = append(remainders, remainder)
		}
	}

	return append(remainders, abandonedIndexRemainders(ctx, services)...), nil
}

// consumerOf returns the consumer to which a version belongs, or nil if the program no longer has it.
func consumerOf(version consumerserver.Copy, consumers []consumerserver.Definition) *consumerserver.Definition {
	for i := range consumers {
		if consumers[i].Model.Name() == version.Projection {
			return &consumers[i]
		}
	}

	return nil
}

// isWithoutPersonalData reports whether a version is known to have received no personal fields, as is the case for an
// index of events that this release has built. consumer may be nil.
func isWithoutPersonalData(version consumerserver.Copy, consumer *consumerserver.Definition) bool {
	return consumer != nil && consumer.WithoutPersonalData && version.SchemaVersion == consumer.Model.SchemaVersion()
}

// abandonedIndexRemainders returns the search indexes that no erasure reaches, because PostgreSQL does not know them.
func abandonedIndexRemainders(ctx context.Context, services *program.Services) []Remainder {
	if services.Searcher == nil {
		return nil
	}

	const description = "Indexes that a lost database or a removed consumer has left in Elasticsearch keep the data " +
		"until you delete them: "
	names, err := services.Searcher.Abandoned(ctx)
	switch {
	case err != nil:
		const advice = "`cqrsflow doctor` lists them once Elasticsearch is available."
		return []Remainder{{Place: placeSearchFiles, Description: description + advice}}
	case len(names) > 0:
		return []Remainder{{Place: placeSearchFiles, Description: description + strings.Join(names, ", ") + "."}}
	default:
		return nil
	}
}

// versionRemainder returns the remainder in a version of a read model, or false if the version follows erasures and
// keeps nothing. consumer is nil if the program no longer has the read model.
func versionRemainder(
	version consumerserver.Copy, consumer *consumerserver.Definition, now time.Time,
) (Remainder, bool) {
	name := version.Projection
	describe := func(format string, args ...any) (Remainder, bool) {
		subject := fmt.Sprintf("Version %d of %s ", version.Version, name)
		return Remainder{Place: placeVersion, Description: subject + fmt.Sprintf(format, args...)}, true
	}
	dropAt := version.UnusedSince.Add(unusedVersionAge + backgroundDelay).UTC()
	isUnused := !version.UnusedSince.IsZero()

	switch {
	case consumer == nil:
		return describe("is no longer in the program. Run `cqrsflow projection drop %s`, and delete its indexes in "+
			"Elasticsearch if it has any.", name)
	case !consumer.Kind.IsReadModel():
		return Remainder{}, false // a subscriber has no rows
	case isWithoutPersonalData(version, consumer):
		return Remainder{}, false
	case consumer.Off:
		return describe("is turned off, and keeps the data until it is turned on again or its index is deleted.")
	case isUnused && dropAt.Before(now):
		return describe("is %s, and should have been dropped. The log of the role project has the reason.",
			version.State)
	case isUnused:
		remainder, _ := describe("is %s, and keeps the data until it is dropped automatically.", version.State)
		remainder.Until = dropAt
		return remainder, true
	case name == consumerserver.HistoryProjection().Model.Name():
		return Remainder{}, false // its events are encrypted
	case version.SchemaVersion != consumer.Model.SchemaVersion():
		return describe("belongs to another release. Unless that release still runs, the version keeps the data " +
			"until it is replaced and dropped.")
	case version.State == operator.VersionBuilding:
		return describe("is being built, and can have the data until it has caught up with the log.")
	case consumer.IsIndex():
		return Remainder{
			Place: placeSearchFiles,
			Description: fmt.Sprintf("The search index %s loses the data when it has caught up (`cqrsflow projection "+
				"list`), but Elasticsearch keeps replaced documents in its files until it merges them. To remove "+
				"them, rebuild the index and drop the retired version. Its snapshots keep them, too.", name),
		}, true
	}

	return Remainder{}, false
}
