package httpapi

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// The query parameters of the operations for jobs.
var (
	jobsParams = []api.QueryParam{
		api.TextParam("id", "The IDs of jobs, separated by commas."),
		consumerParam,
		api.TextParam("state", "Any of waiting, blocked, dead and dropped, separated by commas."),
		api.TextParam("tenant", "The tenant of the stream."),
		api.TextParam("stream", "The stream, as [TENANT/]AGGREGATE/ID."),
		api.TextParam("error", "A part of the error, or the whole error of a group."),
		api.TimeParam("from", "Only jobs that entered their state at or after this time or day."),
		api.TimeParam("before", "Only jobs that entered their state before this time or day."),
		limitParam,
		api.CursorParam,
	}
	finishedParams = []api.QueryParam{
		api.TextParam("id", "The ID of a job."),
		api.TextParam("consumer", "The name of a subscriber."),
		api.TextParam("tenant", "The tenant of the stream."),
		api.TextParam("stream", "The stream, as [TENANT/]AGGREGATE/ID."),
		api.TimeParam("from", "Only jobs that finished at or after this time or day."),
		api.TimeParam("before", "Only jobs that finished before this time or day."),
		limitParam,
		api.CursorParam,
	}
	jobParams     = []api.QueryParam{api.TextParam("id", "The ID of the job.").AsRequired()}
	actionsParams = []api.QueryParam{
		consumerParam,
		api.TextParam("stream", "Only the verbs that have applied to jobs of this stream: [TENANT/]AGGREGATE/ID."),
		limitParam,
		api.CursorParam,
	}

	consumerParam = api.TextParam("consumer", "The name of a consumer.")
	limitParam    = api.NumberParam("limit", "Maximum number of items.", 1, jobs.MaxLimit, jobs.DefaultLimit)
)

// listRequestOf reads jobsParams.
func listRequestOf(params *api.Params) (jobs.ListRequest, error) {
	filter := jobs.Filter{
		IDs:      listOf[jobs.ID](params, "id"),
		Consumer: params.Text("consumer"),
		States:   listOf[jobs.State](params, "state"),
		Tenant:   params.Text("tenant"),
		Stream:   params.Text("stream"),
		Error:    params.Values.Get("error"), // The error of a group can be longer than Text permits.
		From:     params.Time("from"),
		Before:   params.Time("before"),
	}
	request := jobs.ListRequest{Filter: filter, Limit: limitOf(params), Cursor: params.Values.Get("cursor")}
	return request, params.Err()
}

// finishedRequestOf reads finishedParams.
func finishedRequestOf(params *api.Params) (jobs.FinishedRequest, error) {
	request := jobs.FinishedRequest{
		ID:       jobs.ID(params.Text("id")),
		Consumer: params.Text("consumer"),
		Tenant:   params.Text("tenant"),
		Stream:   params.Text("stream"),
		From:     params.Time("from"),
		Before:   params.Time("before"),
		Limit:    limitOf(params),
		Cursor:   params.Values.Get("cursor"),
	}
	return request, params.Err()
}

// actionsRequestOf reads actionsParams.
func actionsRequestOf(params *api.Params) (jobs.ActionsRequest, error) {
	request := jobs.ActionsRequest{
		Stream:   params.Text("stream"),
		Consumer: params.Text("consumer"),
		Limit:    limitOf(params),
		Cursor:   params.Text("cursor"),
	}
	return request, params.Err()
}

// jobIDOf reads jobParams.
func jobIDOf(params *api.Params) (jobs.ID, error) { return jobs.ParseID(params.Values.Get("id")) }

// listOf keeps empty elements, so that jobs.Filter.Check rejects them. An empty list would select all jobs.
func listOf[T ~string](params *api.Params, name string) (list []T) {
	if !params.Has(name) {
		return nil
	}

	for element := range strings.SplitSeq(params.Values.Get(name), ",") {
		list = append(list, T(element))
	}

	return list
}

func limitOf(params *api.Params) int {
	if !params.Has("limit") {
		return jobs.DefaultLimit
	}

	limit, err := strconv.Atoi(params.Text("limit"))
	if err != nil || limit < 1 || limit > jobs.MaxLimit {
		params.Fail("limit", fmt.Sprintf("must be a number from 1 to %d", jobs.MaxLimit))
	}

	return limit
}
