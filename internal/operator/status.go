package operator

import (
	"time"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// PipelineStatus is the state of the pipeline. Rates cover the last ten seconds, and percentiles cover the last minute.
type PipelineStatus struct {
	Time       time.Time        `json:"time" doc:"When the status was measured. It can be a few seconds old."`
	Aggregates []AggregateFlow  `json:"aggregates" nullable:"false"`
	Consumers  []ConsumerStatus `json:"consumers" doc:"The consumers of all kinds." nullable:"false"`
}

// AggregateFlow contains the command processing statistics of an aggregate type.
type AggregateFlow struct {
	Aggregate     string           `json:"aggregate" example:"order"`
	BuiltIn       bool             `json:"builtIn,omitempty" example:"false" doc:"True for one of cqrsflow's own aggregate types, such as user."`
	Commands      float64          `json:"commands" doc:"Commands decided per second."`
	Events        float64          `json:"events" doc:"Events appended per second."`
	Minute        []int            `json:"minute" doc:"Events appended in each second of the last minute, the latest last." nullable:"false"`
	P50           float64          `json:"p50,omitempty" doc:"Median time that callers of this API waited for an outcome, in seconds. Absent if there were no callers."`
	P99           float64          `json:"p99,omitempty" doc:"99th percentile of the time that callers waited for an outcome, in seconds."`
	Waiting       int64            `json:"waiting" doc:"Commands in the log that are not decided yet, or -1 if that is unknown."`
	Unknown       string           `json:"unknown,omitempty" doc:"Why the number of waiting commands, or the processes, are unknown."`
	Partitions    []FlowPartition  `json:"partitions" doc:"The partitions of the commands topic." nullable:"false"`
	Followers     []FollowedStore  `json:"followers,omitempty" doc:"The local stores of processes that do not own their partitions. Absent without the setting processor.follow." nullable:"false"`
	Refused       int              `json:"refused" doc:"Number of commands that were refused during the last minute."`
	LatestRefused []RefusedCommand `json:"refusals" doc:"The latest commands that were refused, latest first." nullable:"false"`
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
	Owner     string `json:"owner,omitempty" doc:"The process that consumes the partition. Absent if there is none, and the word unknown if Kafka cannot tell."`
	Offset    int64  `json:"offset" doc:"The offset of the next record to process, or -1 if it is unknown."`
	End       int64  `json:"end" doc:"The offset after the last committed record, or -1 if it is unknown."`
	Lag       int64  `json:"lag" doc:"Number of records that have not been processed yet, or -1 if it is unknown. It is 0 if only transaction markers are left."`
}

// RefusedCommand summarizes a command that was refused.
type RefusedCommand struct {
	Stream    string    `json:"stream"`
	CommandID string    `json:"commandId"`
	Command   string    `json:"command,omitempty" example:"order.v1.ShipOrder"`
	Code      string    `json:"code" example:"order_not_paid"`
	Detail    string    `json:"detail,omitempty"`
	Time      time.Time `json:"time"`
}

// RefusedCommandOf summarizes the outcome of a command that was refused.
func RefusedCommandOf(o *wire.Outcome) RefusedCommand {
	return RefusedCommand{
		Stream:    string(o.Stream),
		CommandID: o.CommandID,
		Command:   o.Command,
		Code:      o.Code,
		Detail:    o.Explanation(),
		Time:      o.RecordedTime.UTC(),
	}
}
