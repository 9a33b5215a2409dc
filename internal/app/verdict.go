package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	consumerserver "github.com/cqrsflow/cqrsflow/consumers/server"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// Verdict says how far Migrate has compared a release with the stored data. Each text is a line for the operator.
type Verdict struct {
	// IsRollback is true if nothing was compared, because the executable has served before.
	IsRollback bool
	// Compared has the data that was compared to its end. LeftOut has the data that no comparison can decide.
	Compared, LeftOut []string
	// Unchecked has the data that was not compared this time, and Accepted the differences. The operator has accepted
	// both.
	Unchecked, Accepted []string
}

// Log logs each line of the verdict.
func (v Verdict) Log(log *slog.Logger) {
	for _, line := range v.Compared {
		log.Info("compared with this release", "what", line)
	}

	for _, line := range v.LeftOut {
		log.Info("left out of the comparison", "what", line)
	}

	for _, line := range v.Unchecked {
		log.Warn("not compared with this release", "what", line)
	}

	for _, line := range v.Accepted {
		log.Warn("a difference was accepted", "what", line)
	}
}

// String returns the report that `migrate` prints after a success.
func (v Verdict) String() string {
	var text strings.Builder
	text.WriteString(section("Compared with what this release computes:", v.Compared))
	text.WriteString(section("Left out:", v.LeftOut))
	text.WriteString(section("NOT compared:", v.Unchecked))
	text.WriteString(section("Accepted differences:", v.Accepted))
	switch {
	case v.IsRollback:
		text.WriteString("Nothing was compared, because this executable has served before. " +
			"This release can be deployed.")
	case len(v.Unchecked) > 0:
		text.WriteString("The check is partial, as you have accepted: a forgotten version number may go unnoticed. " +
			"You may deploy this release at that risk.")
	default:
		text.WriteString("This release can be deployed.")
	}

	return text.String() + " Its processes switch readers to its read models."
}

// section returns a title and its lines, or nothing if there are none.
func section(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}

	return title + "\n  " + strings.Join(lines, "\n  ") + "\n"
}

// acceptance returns the value of the setting migrate.accept for a difference. It names the executable, so that a value
// which stays in a configuration cannot accept the mistake of a later release.
func acceptance(d consumerserver.VersionDifference, executable string) string {
	return d.Name + "@" + executable
}

// verdictOfMigrate returns an error unless the operator has accepted all differences, and whatever is unchecked.
func verdictOfMigrate(
	executable string, result *consumerserver.VersionCheck, settings config.Migrate,
) (Verdict, error) {
	verdict := Verdict{Compared: result.Compared, LeftOut: result.LeftOut, Unchecked: result.Unchecked}
	for _, log := range result.UncomparedLogs {
		verdict.LeftOut = append(verdict.LeftOut, "the states of "+log+" since its last snapshots, because no running "+
			"process has written them; this release computes them again when it starts")
	}

	isRefused := false
	for _, d := range result.Differences {
		isRefused = isRefused || !slices.Contains(settings.Accept, acceptance(d, executable))
		what, _, _ := strings.Cut(d.Summary, ": ")
		verdict.Accepted = append(verdict.Accepted, what)
	}

	var errs []error
	if isRefused {
		errs = append(errs, refusal(executable, result.Differences))
	}
	if len(result.Unchecked) > 0 && !settings.AcceptPartial {
		errs = append(errs, fmt.Errorf("%w: %sThe time limit was %s. Remove the cause, or repeat `cqrsflow migrate` "+
			"with a longer --compare-timeout (Helm: migrate.compareTimeout). To deploy without the rest of the "+
			"comparison, repeat it with --accept-partial (Helm: migrate.acceptPartial)", event.ErrConfig,
			section("this release could not be compared with all stored data. These parts are left:", result.Unchecked),
			settings.CompareTimeout))
	}

	return verdict, errors.Join(errs...)
}

// verdictAtStart logs what a starting process has compared, and returns an error if the process must not start. err is
// the error of the check.
func verdictAtStart(
	ctx context.Context, log *slog.Logger, executable string, result *consumerserver.VersionCheck, err error,
) error {
	const warning = "`cqrsflow migrate` has not passed this executable, and a start does not compare everything: a " +
		"forgotten version number may go unnoticed"
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, event.ErrConfig):
		return err
	case err != nil:
		log.Warn(warning, "error", err)
		return nil
	case len(result.Differences) > 0:
		return refusal(executable, result.Differences)
	case len(result.Stale) > 0:
		return fmt.Errorf("%w: another release has built a version of %s with the same number, but with other "+
			"results: run `cqrsflow migrate`, which builds it again",
			event.ErrConfig, strings.Join(result.Stale, ", "))
	}

	Verdict{Compared: result.Compared, LeftOut: result.LeftOut, Unchecked: result.Unchecked}.Log(log)
	if len(result.Unchecked) > 0 {
		log.Warn(warning)
	} else if len(result.Compared)+len(result.LeftOut) > 0 {
		log.Info(warning)
	}

	return nil
}

// refusal returns the error that names the differences, and each way out.
func refusal(executable string, differences []consumerserver.VersionDifference) error {
	var lines, acceptances []string
	for _, d := range differences {
		lines = append(lines, d.Summary)
		for _, detail := range d.Details {
			lines = append(lines, "  "+detail)
		}

		acceptances = append(acceptances, acceptance(d, executable))
	}

	slices.Sort(acceptances)
	return fmt.Errorf("%w: %sA higher number rebuilds the stored data. If the change is a mistake, undo it. If the "+
		"stored data is to stay as it is, run `cqrsflow migrate --accept %s` (Helm: migrate.accept)", event.ErrConfig,
		section("this release gets other results from the recorded events than the stored data contains:", lines),
		strings.Join(slices.Compact(acceptances), ","))
}
