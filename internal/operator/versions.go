package operator

import (
	"context"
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
	// VersionRetired means that another version has replaced this version, or that its release was rolled back. It
	// is no longer updated, and remains until it is dropped or the next rebuild begins. Until then, a rollback can
	// make it active again.
	VersionRetired VersionState = "retired"
	// VersionVerifying means that the version is filled only to be compared with the active version. The process
	// that compares the versions fills it.
	VersionVerifying VersionState = "verifying"
)

// VersionAdmin has the verbs for the versions of read models. They record a request in the store, where the processes
// that write the read model find it. The process that serves the request does not have to be one of them.
type VersionAdmin interface {
	ListVersions(context.Context) (VersionList, error)
	Rebuild(context.Context, VersionRequest) (VersionResult, error)
	RollBack(context.Context, VersionRequest) (VersionResult, error)
	CancelRebuild(context.Context, VersionRequest) (VersionResult, error)
	DropVersion(context.Context, VersionRequest) (VersionResult, error)
	Size(context.Context, VersionRequest) (Size, error)
	CountRows(context.Context, VersionRequest) (RowCountList, error)
}

// VersionList has the versions of all read models.
type VersionList struct {
	Items []ProjectionVersion `json:"items" nullable:"false"`
}

// ProjectionVersion is a version of a projection or a search index.
//
// Done comes from the checkpoints in the store, not from the consumer group's committed offsets. Those offsets are from
// a different moment, and would not match under a high write load.
type ProjectionVersion struct {
	Projection     string       `json:"projection" example:"orders"`
	Version        int          `json:"version"`
	SchemaVersion  int          `json:"schemaVersion" doc:"The schema version of the program that writes this version."`
	State          VersionState `json:"state" enum:"building,active,retired,verifying"`
	Done           int64        `json:"done" doc:"Number of records that have been processed, including Kafka's transaction markers."`
	Total          int64        `json:"total" doc:"Number of records in the log."`
	Lag            int64        `json:"lag" doc:"The difference between total and done."`
	Group          string       `json:"group" doc:"The consumer group that writes this version."`
	GroupState     string       `json:"groupState" doc:"The state of that group, as Kafka reports it."`
	Members        int          `json:"members" doc:"Number of members of that group."`
	NewDeadLetters int          `json:"newDeadLetters,omitempty" doc:"Number of dead letters that keep the version from becoming active."`
	Problem        string       `json:"problem,omitempty" doc:"Why the version does not advance, or cannot become active."`
	Unknown        string       `json:"unknown,omitempty" doc:"Why a part could not be measured. The numbers in that part are -1."`
	Began          time.Time    `json:"beganAt" doc:"When the version was requested."`
	Switched       *time.Time   `json:"switchedAt,omitempty" doc:"When the version became active. Absent if it has not."`
}

// VersionRequest names a projection. Version is the version to drop.
type VersionRequest struct {
	Projection string
	Version    int
}

// VersionResult names the version that was requested, cancelled or dropped.
type VersionResult struct {
	Projection string `json:"projection" example:"orders"`
	Version    int    `json:"version"`
	Began      bool   `json:"began,omitempty" doc:"True if this request has started to build the version."`
}

// RowCountList is the response to GET /v1/pipeline/{consumer}/row-counts.
type RowCountList struct {
	Items []RowCount `json:"items" nullable:"false"`
}

// RowCount is the number of rows of a table in the active version of a read model, and in the version that it has
// replaced.
type RowCount struct {
	Table         string `json:"table"`
	Rows          int64  `json:"rows" doc:"Number of rows in the active version."`
	Former        int64  `json:"formerRows" doc:"Number of rows in the former version, which lacks the rows of later events."`
	FormerVersion int    `json:"formerVersion"`
}

// Size is the response to GET /v1/pipeline/{consumer}/size. It describes the active version of a read model, with the
// data of all tenants.
type Size struct {
	Tables    []TableSize `json:"tables,omitempty" doc:"The tables of a projection." nullable:"false"`
	Index     string      `json:"index,omitempty" doc:"The name of a search index in Elasticsearch."`
	Documents *Count      `json:"documents,omitempty" doc:"Number of documents that searches can find in that index."`
}

// TableSize is the number of rows of a table.
type TableSize struct {
	Table string `json:"table" doc:"The name of the table, with its schema." example:"cqrsflow_orders_v1.states"`
	Rows  Count  `json:"rows"`
}

// ExplainNewDeadLetters returns the reason why a version with NewDeadLetters does not become active.
func ExplainNewDeadLetters(projection string, count int) error {
	return fmt.Errorf("the new version of %[1]s waits for an operator, because it has dead letters that the active "+
		"version lacks (%[2]d): retry or drop them, or cancel the rebuild; see `cqrsflow jobs list --consumer %[1]s`",
		projection, count)
}
