package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// Problem returns the reason why a version that this process updates does not advance, or "".
func (d *Driver) Problem() string {
	general, ofRebuild := d.Problems()
	return cmp.Or(general, ofRebuild)
}

// Problems is like Problem, but has a separate result for the version that is being built. A rebuild is often the cure
// for a problem of the active version, so neither problem may hide the other.
func (d *Driver) Problems() (general, ofRebuild string) {
	d.mu.Lock()
	lastError := d.mu.lastError
	rebuildError := d.mu.rebuildError
	building, isBuilding := Of(d.mu.versions, operator.VersionBuilding)
	d.mu.Unlock()

	runners := d.Runners()
	for _, version := range slices.Sorted(maps.Keys(runners)) {
		problem := runners[version].Status().Problem
		if version != building.Number {
			general = cmp.Or(general, problem)
		} else if problem != "" {
			ofRebuild = fmt.Sprintf("cannot build version %d: %s", version, problem)
		}
	}

	if isBuilding && lastError == rebuildError {
		return general, cmp.Or(ofRebuild, lastError)
	}

	return cmp.Or(general, lastError), ofRebuild
}

// attributeError notes whether the last error concerns the version that is being built. ok is the result of
// advanceVersion.
func (d *Driver) attributeError(version Version, ok bool) {
	if ok || version.State != operator.VersionBuilding {
		return
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.rebuildError = d.mu.lastError
}

// switchFailure is the reason why an attempt to switch has failed. It outlasts the attempt, because most polls learn
// nothing new: they are in the pause after that attempt, or find the lock of another process that is about to fail for
// the same reason. The problem would otherwise end too soon for any operator or alert to see it.
type switchFailure struct {
	version int
	err     error
	expires time.Time
}

const (
	// switchFailureLifetime is how long a switchFailure lasts after the next attempt is due.
	switchFailureLifetime = 10 * time.Second
	// toleratedTimeouts is the number of attempts to switch that may time out before that is a problem.
	toleratedTimeouts = 1
)

var errSwitchTimeout = errors.New("the attempts time out, because a long transaction has locked the views or " +
	"tables, or because the new version cannot keep up with the log; PostgreSQL's pg_stat_activity shows the " +
	"transactions")

// trySwitch attempts a switch, unless it has to pause. The error may be that of an earlier attempt.
func (d *Driver) trySwitch(ctx context.Context, version int) (switched bool, err error) {
	if began := time.Now(); d.switchBackoff.allows(version, began) {
		switched, err = d.cfg.Store.Switch(ctx, version, d.reachableEnds(version))
		if switched {
			d.switchFailure = switchFailure{}
			return true, nil
		}

		ended := time.Now()
		d.switchBackoff.recordFailure(began, ended)
		pause := max(0, d.switchBackoff.notBefore.Sub(ended))
		if hasTimedOut := err == nil && pause > 0; hasTimedOut && d.switchBackoff.failures > toleratedTimeouts {
			err = errSwitchTimeout
		}

		if err != nil && ctx.Err() == nil {
			expires := ended.Add(pause + switchFailureLifetime)
			d.switchFailure = switchFailure{version: version, err: err, expires: expires}
		}
	}

	if failure := d.switchFailure; failure.version == version && time.Now().Before(failure.expires) {
		return false, failure.err
	}

	return false, nil
}
