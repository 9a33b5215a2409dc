package pipelineapi

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/security/policy"
)

// Pipeline reports what happens between commands and what queries read, in all processes, and repairs it. It is safe
// for concurrent use, and cheap to ask often.
type Pipeline interface {
	Status(ctx context.Context) (*PipelineStatus, error)
	// Retry tries the parked events of a consumer again: those of a stream, or all if aggregate and stream are empty.
	// It returns how many there are.
	Retry(ctx context.Context, consumer, aggregate string, stream event.StreamKey) (int, error)
	// Rebuild builds a read model again from the log, beside the one that queries read until then. It returns the new
	// version.
	Rebuild(ctx context.Context, consumer string) (int, error)
}

// PipelineStatus is the state of the pipeline. Rates are those of the last ten seconds, percentiles those of the last
// minute.
type PipelineStatus struct {
	Time       time.Time       `json:"time" doc:"When this was measured. It can be some seconds old."`
	Aggregates []AggregateFlow `json:"aggregates" nullable:"false"`
	Consumers  []Consumer      `json:"consumers" doc:"What reads events: read models, search indexes, reactors and subscribers." nullable:"false"`
}

// AggregateFlow is how commands become events.
type AggregateFlow struct {
	Aggregate          string                        `json:"aggregate" example:"order"`
	Commands           float64                       `json:"commands" doc:"Commands decided per second."`
	Events             float64                       `json:"events" doc:"Events appended per second."`
	Minute             []int                         `json:"minute" doc:"Events appended in each second of the last minute, the latest last." nullable:"false"`
	P50                float64                       `json:"p50,omitempty" doc:"Seconds that half of the callers of this API have waited for an outcome; absent if there were none."`
	P99                float64                       `json:"p99,omitempty" doc:"Seconds that 99 % of them have waited at most."`
	Waiting            int64                         `json:"waiting" doc:"Commands in the log that are not decided yet."`
	Partitions         []FlowPartition               `json:"partitions" doc:"Of the commands." nullable:"false"`
	Unsuccessful       int                           `json:"refused" doc:"Commands refused during the last minute."`
	LatestUnsuccessful []apicore.UnsuccessfulCommand `json:"refusals" doc:"The latest ones, latest first." nullable:"false"`
}

// FlowPartition is a partition with the process that works on it.
type FlowPartition struct {
	Partition int32  `json:"partition"`
	Owner     string `json:"owner,omitempty" doc:"The process; absent if there is none."`
	Lag       int64  `json:"lag" doc:"Records that it has not processed yet."`
}

// Consumer is something that reads events.
type Consumer struct {
	Name         string               `json:"name" example:"orders"`
	Kind         string               `json:"kind" enum:"rows,index,reactor,subscriber"`
	Running      bool                 `json:"running" doc:"False if no process works on it."`
	Reads        []ConsumerOf         `json:"reads" nullable:"false"`
	Lag          int64                `json:"lag" doc:"Records that it has not processed yet."`
	Rate         float64              `json:"rate" doc:"Records that it processes per second."`
	P50          float64              `json:"p50,omitempty" doc:"Seconds until half of the events can be read here; one event a second is timed."`
	P99          float64              `json:"p99,omitempty" doc:"Seconds until 99 % of them can be."`
	DeadLettered int                  `json:"parked" doc:"Streams that wait because one of their events could not be applied."`
	Streams      []DeadLetteredStream `json:"streams" doc:"The first of them." nullable:"false"`
	Rebuild      *Rebuild             `json:"rebuild,omitempty" doc:"The version that is being built; absent if none is."`
	Rebuildable  bool                 `json:"rebuildable" doc:"Whether it can be built again from the log."`
}

// ConsumerOf is how far a consumer has read the events of an aggregate type.
type ConsumerOf struct {
	Aggregate  string          `json:"aggregate"`
	Lag        int64           `json:"lag"`
	Partitions []FlowPartition `json:"partitions" nullable:"false"`
}

// DeadLetteredStream is a stream that waits.
type DeadLetteredStream struct {
	Aggregate string    `json:"aggregate"`
	Stream    string    `json:"stream"`
	Events    int       `json:"events" doc:"The event that could not be applied, and those behind it."`
	Reason    string    `json:"reason"`
	Since     time.Time `json:"since"`
	Retry     bool      `json:"retry" doc:"Whether it is about to be tried again."`
}

// Rebuild is POST /v1/pipeline/{consumer}/rebuild.
// Rebuild is a version of a read model that is being built.
type Rebuild struct {
	Version int   `json:"version"`
	Done    int64 `json:"done" doc:"Records that it has processed."`
	Total   int64 `json:"total" doc:"Records in the log."`
}

// Repair is what a repair has begun.
type Repair struct {
	Events  int `json:"events,omitempty" doc:"Parked events that are tried again."`
	Version int `json:"version,omitempty" doc:"The version that is being built."`
}

// RetryParams are the query parameters of Handler.Retry.
var RetryParams = []apicore.QueryParam{
	apicore.TextParam("aggregate", "Only events of this aggregate type."),
	apicore.TextParam("stream",
		"Only events of this stream, as the status of the pipeline names it. It needs the aggregate type."),
}

// Status is GET /v1/pipeline.
func (h *Handler) Status(c *apicore.Call) error {
	if err := h.service.CheckOperator(c.Request.Context(), c.Origin(), "pipeline.read"); err != nil {
		return err
	}

	s, err := h.cfg.Pipeline.Status(c.Request.Context())
	if err != nil {
		return err
	}

	return c.WriteTagged("", h.visible(c, s))
}

// visible leaves out single streams that the caller may not see. Those of aggregate types without queries are for
// whoever may repair the pipeline.
func (h *Handler) visible(c *apicore.Call, s *PipelineStatus) *PipelineStatus {
	p := principal.FromContext(c.Request.Context())
	seen := map[string]bool{}
	may := func(action string) bool { return h.service.Scope(p, action) == policy.All }
	repairs := may("pipeline.repair")
	for _, f := range s.Aggregates {
		seen[f.Aggregate] = repairs
	}

	for _, x := range s.Consumers {
		for _, parked := range x.Streams {
			seen[parked.Aggregate] = repairs
		}
	}

	for _, t := range h.cfg.Aggregates {
		seen[t.Log()] = true
	}

	for _, t := range h.cfg.Aggregates { // only services may name any tenant
		seen[t.Log()] = seen[t.Log()] && may(t.Plural+".history") && (!t.Tenanted || p.MayChooseTenant())
	}

	out := *s // others get the same status
	out.Aggregates = slices.Clone(s.Aggregates)
	out.Consumers = slices.Clone(s.Consumers)
	for i := range out.Aggregates {
		if f := &out.Aggregates[i]; !seen[f.Aggregate] {
			f.LatestUnsuccessful = []apicore.UnsuccessfulCommand{}
		}
	}

	for i := range out.Consumers {
		x := &out.Consumers[i]
		x.Streams = slices.DeleteFunc(slices.Clone(x.Streams), func(s DeadLetteredStream) bool {
			return !seen[s.Aggregate]
		})
	}

	return &out
}

// Retry is POST /v1/pipeline/{consumer}/retry.
func (h *Handler) Retry(c *apicore.Call) error {
	aggregate := c.Params.Text("aggregate")
	stream := c.Params.Text("stream")
	if err := event.StreamKey(stream).In(aggregate).Check(); stream != "" && err != nil {
		c.Params.Fail("stream", apicore.ValidationMessage(err))
	}
	if (aggregate == "") != (stream == "") {
		c.Params.Fail("stream", "aggregate and stream can only be given together")
	}

	if err := c.Params.Err(); err != nil {
		return err
	}

	return h.repair(c, func(ctx context.Context, consumer string) (r Repair, err error) {
		r.Events, err = h.cfg.Pipeline.Retry(ctx, consumer, aggregate, event.StreamKey(stream))
		return r, err
	})
}

func (h *Handler) Rebuild(c *apicore.Call) error {
	return h.repair(c, func(ctx context.Context, consumer string) (r Repair, err error) {
		r.Version, err = h.cfg.Pipeline.Rebuild(ctx, consumer)
		return r, err
	})
}

func (h *Handler) repair(c *apicore.Call, do func(context.Context, string) (Repair, error)) error {
	if err := h.service.CheckOperator(c.Request.Context(), c.Origin(), "pipeline.repair"); err != nil {
		return err
	}

	r, err := do(c.Request.Context(), c.Vars["consumer"])
	if err != nil {
		return err
	}

	return c.WriteJSON(http.StatusOK, r)
}
