package app

import "time"

// LogLoss describes the events that the log lacks after `cqrsflow recover`.
type LogLoss struct {
	// Copied is true if the log is a mirror's copy.
	Copied bool
	// Since is a time before which no event is lost. It is zero if a partition has lost all its events.
	Since time.Time
	// LastEvent is the time of the latest remaining event of the affected partitions. It is zero if there is none.
	LastEvent time.Time
}
