package operator

import (
	"fmt"
	"time"
)

// VersionState is the state of a version of a read model.
type VersionState string

// The states of a version.
const (
	// VersionBuilding means that the version is being filled, and has no readers.
	VersionBuilding VersionState = "building"
	// VersionActive means that readers see the version.
	VersionActive VersionState = "active"
	// VersionRetired means that another version has replaced this version. It is no longer updated, and remains
	// until it is dropped or the next rebuild begins. Until then, a rollback can make it active again.
	VersionRetired VersionState = "retired"
	// VersionVerifying means that the version is filled only to be compared with the active version. The process
	// that compares the versions fills it.
	VersionVerifying VersionState = "verifying"
)

// ProjectionVersion is a version of a projection in the API of the operations port.
type ProjectionVersion struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	// SchemaVersion is the schema version of the program that writes this version.
	SchemaVersion int          `json:"schemaVersion"`
	State         VersionState `json:"state"`
	// Done is the number of records that the version has processed, Total is the number of records in the log, and Lag
	// is their difference. The numbers include Kafka's transaction markers.
	//
	// Done comes from the checkpoints in the store, not from the consumer group's committed offsets. Those offsets are
	// from a different moment, and would not match under a high write load.
	Done  int64 `json:"done"`
	Total int64 `json:"total"`
	Lag   int64 `json:"lag"`
	// Group is the consumer group that writes this version. GroupState and Members describe that group.
	Group      string `json:"group"`
	GroupState string `json:"groupState"`
	Members    int    `json:"members"`
	// NewDeadLetters is the number of dead letters that keep the version from becoming active.
	NewDeadLetters int `json:"newDeadLetters,omitempty"`
	// Began is when this version was requested.
	Began time.Time `json:"beganAt"`
	// Switched is when this version became active, or nil if it has not.
	Switched *time.Time `json:"switchedAt,omitempty"`
}

// VersionRequest names a projection. Version is the version to drop.
type VersionRequest struct {
	Projection string `json:"projection"`
	Version    int    `json:"version,omitempty"`
}

// VersionResult names the version that was requested, cancelled or dropped.
type VersionResult struct {
	Projection string `json:"projection"`
	Version    int    `json:"version"`
	// Began is false if the version was already being built.
	Began bool `json:"began,omitempty"`
}

// RowCount is the number of rows of a table in the active version of a read model, and in the version that it has
// replaced.
type RowCount struct {
	Table string `json:"table"`
	Rows  int64  `json:"rows"`
	// Former is the number of rows in FormerVersion. That version is no longer updated, so it lacks the rows of later
	// events.
	Former        int64 `json:"formerRows"`
	FormerVersion int   `json:"formerVersion"`
}

// ExplainNewDeadLetters returns the reason why a version with NewDeadLetters does not become active.
func ExplainNewDeadLetters(projection string, count int) error {
	return fmt.Errorf("the new version of %[1]s waits for an operator, because it has dead letters that the active "+
		"version lacks (%[2]d): retry or drop them, or cancel the rebuild; see `cqrsflow jobs list --consumer %[1]s`",
		projection, count)
}
