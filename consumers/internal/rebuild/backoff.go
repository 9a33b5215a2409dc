package rebuild

import "time"

// switchBackoff spaces out failed attempts to switch to a version. Each attempt blocks the old version's writers, and
// may fail repeatedly, for example because the new version cannot read a partition, or because a long query locks a
// view. Without pauses, the data that readers see would not change until the cause is removed. The pause is a multiple
// of the time that the failed attempt took: once that time after the first failure, twice after the second, and so on.
type switchBackoff struct {
	// version is the number of the version to switch to, and failures counts the failed attempts for that version.
	version, failures int
	// notBefore is the earliest time for the next attempt.
	notBefore time.Time
}

// allows reports whether a switch to the version may be attempted at the given time.
func (b *switchBackoff) allows(version int, now time.Time) bool {
	if version != b.version {
		*b = switchBackoff{version: version}
	}

	return !now.Before(b.notBefore)
}

// recordFailure records a failed attempt. An attempt that ended quickly has hardly blocked the writers, so it needs no
// pause.
func (b *switchBackoff) recordFailure(began, ended time.Time) {
	blocked := ended.Sub(began)
	if blocked < SwitchTimeout/2 {
		return
	}

	const maxDoublings = 6
	pause := blocked << min(b.failures, maxDoublings)
	b.notBefore = ended.Add(pause)
	b.failures++
}
