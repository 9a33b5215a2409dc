package readstore

// These are exported for tests of PostgreSQL's plans for them.
const (
	RelatedSQL          = relatedSQL
	RefusedFollowUpsSQL = refusedFollowUpsSQL
	RefusedCommandsSQL  = refusedCommandsSQL
)

// IsListening reports whether the LISTEN connection works.
func (w *Waiter) IsListening() bool { return w.listening.Load() }
