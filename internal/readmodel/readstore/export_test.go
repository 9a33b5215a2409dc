package readstore

// These are exported for tests of PostgreSQL's plans for them.
var (
	RelatedSQL          = relatedSQL
	RefusedFollowUpsSQL = refusedFollowUpsSQL
)

// IsListening reports whether the LISTEN connection works.
func (w *Waiter) IsListening() bool { return w.listening.Load() }
