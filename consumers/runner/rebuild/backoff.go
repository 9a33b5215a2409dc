package rebuild

import "time"

// switchBackoff spaces out failed attempts to switch to a version. Each attempt blocks the old version's writers, and
// may fail repeatedly, for example because the new version cannot read a partition, or because a long query locks a
// view. Without pauses, the data that readers see would not change until the cause is gone. A pause is the time that
// the attempt took, doubled with every failure.
type switchBackoff struct {
	version, failures int
	until             time.Time
}

// may reports whether a switch to the version may be attempted at that time.
func (r *switchBackoff) may(version int, now time.Time) bool {
	if version != r.version {
		*r = switchBackoff{version: version}
	}

	return !now.Before(r.until)
}

// tried records a failed attempt. One that ended quickly has blocked nobody, and needs no pause.
func (r *switchBackoff) tried(began, ended time.Time) {
	const doublings = 6
	if held := ended.Sub(began); held >= Patience/2 {
		r.until = ended.Add(held << min(r.failures, doublings))
		r.failures++
	}
}
