package rebuild

import "time"

// switchBackoff spaces out failed attempts to switch to a version. Each attempt blocks the old version's writers, and
// may fail repeatedly, for example because the new version cannot read a partition, or because a long query locks a
// view. Without pauses, the data that readers see would not change until the cause is removed. The first pause is as
// long as the attempt took, and the factor doubles with every failure.
type switchBackoff struct {
	version, failures int
	notBefore         time.Time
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
