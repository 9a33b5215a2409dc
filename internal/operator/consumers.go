package operator

import (
	"context"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// ConsumerAdmin has the verbs for consumers of all kinds.
type ConsumerAdmin interface {
	List(context.Context, ListRequest) (ConsumerList, error)
	Pause(context.Context, PauseRequest) (Changed, error)
	Resume(context.Context, ResumeRequest) (Changed, error)
	Seek(context.Context, SeekRequest) (SeekPlan, error)
	Forget(context.Context, ForgetRequest) (Changed, error)
}

// ListRequest selects one consumer, or the consumers of one stream. The zero value selects all consumers.
type ListRequest struct {
	Consumer string
	// Aggregate is the stream's aggregate type or boundary.
	Aggregate string
	Stream    event.StreamKey
}

// ConsumerList is the response to a ListRequest.
type ConsumerList struct {
	Items   []ConsumerStatus `json:"items" nullable:"false"`
	Unknown string           `json:"unknown,omitempty" doc:"Why the list may lack consumers that the application no longer has. Absent if it is complete."`
}

// The values of ConsumerStatus.State.
const (
	StateRunning = "running"
	StateFailing = "failing"
	StateStopped = "stopped"
	StatePausing = "pausing"
	StatePaused  = "paused"
	StateRemoved = "removed"
	StateUnknown = "unknown"
)

// ConsumerStatus is the status of a consumer of any kind.
type ConsumerStatus struct {
	Name          string        `json:"name" example:"orders"`
	Kind          string        `json:"kind" enum:"projection,index,subscriber,reactor,outbound,inbound,deadline"`
	State         string        `json:"state" enum:"running,failing,stopped,pausing,paused,removed,unknown" doc:"failing: it has a problem. stopped: no process runs it. pausing: it is paused, but a process has not stopped it yet. removed: the application no longer has it. unknown: it is not known whether it is paused, or whether it runs."`
	Pause         *Pause        `json:"pause,omitempty" doc:"Absent unless an operator or a loss has paused the consumer."`
	MayRepeat     string        `json:"mayRepeat,omitempty" doc:"What a resume may repeat after a loss, or fire during an import."`
	FirstUnread   string        `json:"firstUnread,omitempty" doc:"Where a paused consumer continues in the stream's partition."`
	Running       bool          `json:"running" doc:"False if it is certain that no process runs the consumer."`
	Topic         string        `json:"topic,omitempty" doc:"The name in Kafka of an inbound or outbound topic."`
	Problem       string        `json:"problem,omitempty" doc:"Why the consumer cannot continue, such as a missing topic or ACL. Absent if there is no such problem."`
	Unknown       string        `json:"unknown,omitempty" doc:"Why a part of the status could not be measured. The numbers in that part are -1."`
	Reads         []ConsumerOf  `json:"reads" nullable:"false"`
	Lag           int64         `json:"lag" doc:"Number of records that have not been processed yet, or -1 if it is unknown in any partition."`
	Rate          float64       `json:"rate" doc:"Records processed per second."`
	P50           float64       `json:"p50,omitempty" doc:"Median time until the consumer has applied an event, in seconds. One event per second is measured."`
	P99           float64       `json:"p99,omitempty" doc:"99th percentile of the time until the consumer has applied an event, in seconds."`
	Waiting       int           `json:"waiting" doc:"Number of waiting jobs or due streams."`
	Blocked       int           `json:"blocked" doc:"Number of jobs behind a dead job of their stream."`
	DeadLettered  int           `json:"deadLetters" doc:"Number of dead jobs."`
	Refused       int           `json:"refused,omitempty" doc:"Number of a reactor's commands that were refused in the last 24 hours, without dead letters."`
	FailingKeys   []FailingKey  `json:"failingKeys,omitempty" doc:"The first failing retry keys of a subscriber."`
	HiddenKeys    int           `json:"hiddenKeys,omitempty" doc:"Number of further failing keys, whose streams the caller may not see."`
	Group         string        `json:"group,omitempty" doc:"The consumer group in Kafka. Absent if there is none, or if it is unknown."`
	Version       int           `json:"version,omitempty" doc:"The active version of a read model. Each rebuild creates a new version."`
	SchemaVersion int           `json:"schemaVersion,omitempty" doc:"The schema version of the program that writes the active version of a read model."`
	Rebuild       *Rebuild      `json:"rebuild,omitempty" doc:"The version that is being built; absent if none is."`
	Rebuildable   bool          `json:"rebuildable" doc:"Whether the consumer can be rebuilt from the log."`
	Inbound       *InboundTopic `json:"inbound,omitempty" doc:"The progress in the foreign topic. Absent unless the kind is inbound."`
}

// ConsumerOf is the progress of a consumer in one topic of an aggregate type: its events, or its outcomes.
type ConsumerOf struct {
	Aggregate  string          `json:"aggregate"`
	Topic      string          `json:"topic,omitempty" doc:"The name in Kafka. Absent for a deadline, which reads a list."`
	Lag        int64           `json:"lag"`
	Partitions []FlowPartition `json:"partitions" nullable:"false"`
}

// InboundTopic is the progress of a consumer in a foreign topic, whose records become commands.
type InboundTopic struct {
	Partitions []FlowPartition `json:"partitions" nullable:"false"`
	Read       int64           `json:"read" doc:"Sum of the offsets at which the consumer continues."`
}

// FailingKey is a retry key of a subscriber whose calls are slowed down until one succeeds.
type FailingKey struct {
	Key       string    `json:"key"`
	Aggregate string    `json:"aggregate"`
	Stream    string    `json:"stream" doc:"A stream whose call has failed."`
	Reason    string    `json:"reason" doc:"The error of that call."`
	Since     time.Time `json:"since"`
	Probes    int       `json:"probes" doc:"Number of probes that have failed."`
}

// Rebuild is a version of a read model that is being built.
type Rebuild struct {
	Version int    `json:"version"`
	Done    int64  `json:"done" doc:"Number of records that have been processed."`
	Total   int64  `json:"total" doc:"Records in the log. This and done are -1 if they are unknown."`
	Problem string `json:"problem,omitempty" doc:"Why the version cannot become active. The problem of the consumer includes it."`
}

// PauseRequest asks to pause a consumer.
type PauseRequest struct {
	Consumer string
	Reason   string
}

// ResumeRequest asks to end a pause. Yes is the confirmation after a loss, or during an import.
type ResumeRequest struct {
	Consumer string
	Yes      bool
}

// ForgetRequest asks to delete the state of a removed consumer. Yes is the confirmation.
type ForgetRequest struct {
	Consumer string
	Yes      bool
}

// Changed is the response to a request that has paused, resumed or forgotten a consumer.
type Changed struct {
	Consumer string `json:"consumer"`
}

// Pause says that a consumer does not run.
type Pause struct {
	Since     time.Time `json:"since"`
	By        string    `json:"by,omitempty" doc:"The operator who has paused the consumer."`
	Reason    string    `json:"reason,omitempty"`
	Loss      string    `json:"loss,omitempty" doc:"The loss after which a resume needs a confirmation."`
	Automatic bool      `json:"automatic,omitempty" doc:"True if only the loss has paused the consumer, and no operator."`
	ByImport  bool      `json:"byImport,omitempty" doc:"True if an import has paused the deadline. The import resumes it when nothing is overdue."`
	Tenant    string    `json:"tenant,omitempty" doc:"The tenant of that import."`
	Reached   time.Time `json:"reached,omitzero" doc:"The effective time up to which imports have fired the deadline during this pause."`
}
