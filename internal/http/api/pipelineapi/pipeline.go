package pipelineapi

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/engine/seek"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/kafka/consumerstate"
)

// Pipeline reports the status of the processors and consumers in all processes, and repairs consumers. It is safe for
// concurrent use. Each change needs jobs.WithAuthor.
type Pipeline interface {
	Jobs

	// Status returns the latest measurements. It is cheap enough to call often.
	Status(ctx context.Context) (*PipelineStatus, error)
	// Rebuild starts to build a new version of a read model from the log, and returns the number of that version.
	// Queries use the old version until the new version has caught up.
	Rebuild(ctx context.Context, consumer string) (int, error)
	// Consumers measures all consumers, including the removed ones. If a stream of a log is given, it measures only the
	// consumers of that log.
	Consumers(ctx context.Context, log string, stream event.StreamKey) ([]Consumer, error)
	// Pause stops a consumer in all processes. Resume lets it continue.
	Pause(ctx context.Context, consumer, reason string) error
	Resume(ctx context.Context, request ResumeRequest) error
	// Seek moves a paused consumer, or only plans that.
	Seek(ctx context.Context, request SeekRequest) (seek.Plan, error)
	// Forget deletes the state of a consumer that was removed from the program.
	Forget(ctx context.Context, request ForgetRequest) error
}

// PipelineStatus is the state of the pipeline. Rates cover the last ten seconds, and percentiles cover the last minute.
type PipelineStatus struct {
	Time       time.Time       `json:"time" doc:"When the status was measured. It can be a few seconds old."`
	Aggregates []AggregateFlow `json:"aggregates" nullable:"false"`
	Consumers  []Consumer      `json:"consumers" doc:"The consumers of all kinds." nullable:"false"`
}

// AggregateFlow contains the command processing statistics of an aggregate type.
type AggregateFlow struct {
	Aggregate          string                        `json:"aggregate" example:"order"`
	BuiltIn            bool                          `json:"builtIn,omitempty" example:"false" doc:"True for one of cqrsflow's own aggregate types, such as user."`
	Commands           float64                       `json:"commands" doc:"Commands decided per second."`
	Events             float64                       `json:"events" doc:"Events appended per second."`
	Minute             []int                         `json:"minute" doc:"Events appended in each second of the last minute, the latest last." nullable:"false"`
	P50                float64                       `json:"p50,omitempty" doc:"Median time that callers of this API waited for an outcome, in seconds. Absent if there were no callers."`
	P99                float64                       `json:"p99,omitempty" doc:"99th percentile of the time that callers waited for an outcome, in seconds."`
	Waiting            int64                         `json:"waiting" doc:"Commands in the log that are not decided yet."`
	Partitions         []FlowPartition               `json:"partitions" doc:"The partitions of the commands topic." nullable:"false"`
	Followers          []FollowedStore               `json:"followers,omitempty" doc:"The local stores of processes that do not own their partitions. Absent without the setting processor.follow." nullable:"false"`
	Unsuccessful       int                           `json:"refused" doc:"Number of commands that were not accepted during the last minute."`
	LatestUnsuccessful []apicore.UnsuccessfulCommand `json:"refusals" doc:"The latest commands that were not accepted, latest first." nullable:"false"`
}

// FollowedStore is a local store that a command processor keeps for the partition of another process.
type FollowedStore struct {
	Partition int32  `json:"partition"`
	Process   string `json:"process"`
	Warm      bool   `json:"warm" doc:"True if the store is at most 5 seconds or 1,000 records behind, so that the process can take over at once."`
	Lag       int64  `json:"lag,omitempty" doc:"Number of records in the events topic that have not been read yet. Absent if the store is warm."`
	Failing   bool   `json:"failing,omitempty" doc:"True if the store cannot be updated. The log of the process has the reason."`
}

// FlowPartition is a partition with the process that consumes it.
type FlowPartition struct {
	Partition int32  `json:"partition"`
	Owner     string `json:"owner,omitempty" doc:"The process that consumes the partition. Absent if there is none."`
	Lag       int64  `json:"lag" doc:"Number of records that have not been processed yet."`
}

// The values of Consumer.State.
const (
	StateRunning = "running"
	StateFailing = "failing"
	StateStopped = "stopped"
	StatePausing = "pausing"
	StatePaused  = "paused"
	StateRemoved = "removed"
)

// Consumer is the status of a consumer of any kind.
type Consumer struct {
	Name         string               `json:"name" example:"orders"`
	Kind         string               `json:"kind" enum:"projection,index,subscriber,reactor,outbound,inbound,deadline,schedule"`
	State        string               `json:"state" enum:"running,failing,stopped,pausing,paused,removed" doc:"failing: it has a problem. stopped: no process runs it. pausing: it is paused, but a process has not stopped it yet. removed: the application no longer has it."`
	Pause        *consumerstate.Pause `json:"pause,omitempty" doc:"Absent unless an operator or a loss has paused the consumer."`
	MayRepeat    string               `json:"mayRepeat,omitempty" doc:"What a resume may repeat after a loss."`
	FirstUnread  string               `json:"firstUnread,omitempty" doc:"Where a paused consumer continues in the stream's partition."`
	Running      bool                 `json:"running" doc:"False if no process runs the consumer."`
	Topic        string               `json:"topic,omitempty" doc:"The name in Kafka of an inbound or outbound topic."`
	Problem      string               `json:"problem,omitempty" doc:"Why the consumer cannot continue, such as a missing topic or ACL. Absent if there is no such problem."`
	Reads        []ConsumerOf         `json:"reads" nullable:"false"`
	Lag          int64                `json:"lag" doc:"Number of records that have not been processed yet."`
	Rate         float64              `json:"rate" doc:"Records processed per second."`
	P50          float64              `json:"p50,omitempty" doc:"Median time until the consumer has applied an event, in seconds. One event per second is measured."`
	P99          float64              `json:"p99,omitempty" doc:"99th percentile of the time until the consumer has applied an event, in seconds."`
	Waiting      int                  `json:"waiting" doc:"Number of waiting jobs, due streams or occurrences."`
	Blocked      int                  `json:"blocked" doc:"Number of jobs behind a dead job of their stream."`
	DeadLettered int                  `json:"deadLetters" doc:"Number of dead jobs."`
	Refused      int                  `json:"refused,omitempty" doc:"Number of a reactor's commands that were refused in the last 24 hours, without dead letters."`
	FailingKeys  []FailingKey         `json:"failingKeys,omitempty" doc:"The first failing retry keys of a subscriber."`
	HiddenKeys   int                  `json:"hiddenKeys,omitempty" doc:"Number of further failing keys, whose streams the caller may not see."`
	Rebuild      *Rebuild             `json:"rebuild,omitempty" doc:"The version that is being built; absent if none is."`
	Rebuildable  bool                 `json:"rebuildable" doc:"Whether the consumer can be rebuilt from the log."`
	Inbound      *InboundTopic        `json:"inbound,omitempty" doc:"The progress in the foreign topic. Absent unless the kind is inbound."`
}

// ConsumerOf is the progress of a consumer in the events of one aggregate type.
type ConsumerOf struct {
	Aggregate  string          `json:"aggregate"`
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
	Version int   `json:"version"`
	Done    int64 `json:"done" doc:"Number of records that have been processed."`
	Total   int64 `json:"total" doc:"Records in the log."`
}

// Repair describes the work that a rebuild has started.
type Repair struct {
	Version int `json:"version,omitempty" doc:"The version that is being built."`
}

// Status is GET /v1/pipeline.
func (h *Handler) Status(call *apicore.Call) error {
	if err := h.service.CheckOperator(call.Request.Context(), call.Origin(), "pipeline.read"); err != nil {
		return err
	}

	status, err := h.pipeline.Status(call.Request.Context())
	if err != nil {
		return err
	}

	return call.WriteTagged("", h.disclosedStatus(call, status))
}

// disclosedStatus returns the status without the individual streams that the caller may not see.
func (h *Handler) disclosedStatus(call *apicore.Call, status *PipelineStatus) *PipelineStatus {
	visible := h.visibleAggregates(principal.FromContext(call.Request.Context()), status)

	out := *status // copied, because other callers get the same status
	out.Aggregates = slices.Clone(status.Aggregates)
	out.Consumers = slices.Clone(status.Consumers)
	for i := range out.Aggregates {
		flow := &out.Aggregates[i]
		if !visible[flow.Aggregate] {
			flow.LatestUnsuccessful = []apicore.UnsuccessfulCommand{}
		}
	}

	// A problem can quote a foreign record, or name a stream of any aggregate type and any tenant.
	seesAll := !slices.Contains(slices.Collect(maps.Values(visible)), false)
	isKeyHidden := func(key FailingKey) bool { return !visible[key.Aggregate] }
	for i := range out.Consumers {
		consumer := &out.Consumers[i]
		consumer.FailingKeys = slices.DeleteFunc(slices.Clone(consumer.FailingKeys), isKeyHidden)
		consumer.HiddenKeys = len(status.Consumers[i].FailingKeys) - len(consumer.FailingKeys)
		if !seesAll && consumer.Problem != "" {
			consumer.Problem = "the subcommand `consumer list` shows the reason"
		}
	}

	return &out
}

// visibleAggregates reports, for each aggregate type or boundary in the status, whether the caller may see its
// individual streams.
func (h *Handler) visibleAggregates(caller principal.Principal, status *PipelineStatus) map[string]bool {
	mayForAllStreams := func(action string) bool { return h.service.Scope(caller, action).IsAll() }

	// The status can include aggregate types that this API does not serve. Their streams are visible to callers who
	// may repair the pipeline.
	visible := map[string]bool{}
	mayRepair := mayForAllStreams("pipeline.repair")
	for _, flow := range status.Aggregates {
		visible[flow.Aggregate] = mayRepair
	}

	for _, consumer := range status.Consumers {
		for _, input := range consumer.Reads {
			visible[input.Aggregate] = mayRepair
		}
	}

	// For the types that this API serves, the caller needs the permission for the history. The types of a boundary
	// share one entry (typ.Log), so the caller needs that permission for each of them.
	for _, typ := range h.aggregates {
		visible[typ.Log()] = true
	}

	for _, typ := range h.aggregates {
		maySeeAllTenants := !typ.Tenanted || caller.MayChooseTenant() // only services may choose any tenant
		visible[typ.Log()] = visible[typ.Log()] && mayForAllStreams(typ.Plural+".history") && maySeeAllTenants
	}

	return visible
}

// Rebuild is POST /v1/pipeline/{consumer}/rebuild.
func (h *Handler) Rebuild(c *apicore.Call) error {
	return h.change(c, "pipeline.repair", func(ctx context.Context, consumer string) (any, error) {
		version, err := h.pipeline.Rebuild(ctx, consumer)
		return Repair{Version: version}, err
	})
}
