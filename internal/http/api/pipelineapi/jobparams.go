package pipelineapi

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/jobs"
)

// The query parameters of the operations for jobs.
var (
	jobsParams = []apicore.QueryParam{
		apicore.TextParam("id", "The IDs of jobs, separated by commas."),
		consumerParam,
		apicore.TextParam("state", "Any of waiting, blocked, dead and dropped, separated by commas."),
		apicore.TextParam("tenant", "The tenant of the stream."),
		apicore.TextParam("stream", "The stream, as [TENANT/]AGGREGATE/ID."),
		apicore.TextParam("error", "A part of the error, or the whole error of a group."),
		apicore.FormattedParam("from", "Only jobs that entered their state at or after this time.", "date-time"),
		apicore.FormattedParam("before", "Only jobs that entered their state before this time.", "date-time"),
		limitParam,
		apicore.CursorParam,
	}
	jobParams     = []apicore.QueryParam{apicore.TextParam("id", "The ID of the job.").AsRequired()}
	actionsParams = []apicore.QueryParam{
		consumerParam,
		apicore.TextParam("stream", "Only the verbs that have applied to jobs of this stream: [TENANT/]AGGREGATE/ID."),
		limitParam,
		apicore.CursorParam,
	}

	consumerParam = apicore.TextParam("consumer", "The name of a consumer.")
	limitParam    = apicore.NumberParam("limit", "Maximum number of items.", 1, jobs.MaxLimit, jobs.DefaultLimit)
)

// listRequestOf reads jobsParams.
func listRequestOf(params *apicore.Params) (jobs.ListRequest, error) {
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

// actionsRequestOf reads actionsParams.
func actionsRequestOf(params *apicore.Params) (jobs.ActionsRequest, error) {
	request := jobs.ActionsRequest{
		Stream:   params.Text("stream"),
		Consumer: params.Text("consumer"),
		Limit:    limitOf(params),
		Cursor:   params.Text("cursor"),
	}
	return request, params.Err()
}

// jobIDOf reads jobParams.
func jobIDOf(params *apicore.Params) (jobs.ID, error) { return jobs.ParseID(params.Values.Get("id")) }

// listOf keeps empty elements, so that jobs.Filter.Check rejects them. An empty list would select all jobs.
func listOf[T ~string](params *apicore.Params, name string) (list []T) {
	if !params.Has(name) {
		return nil
	}

	for element := range strings.SplitSeq(params.Values.Get(name), ",") {
		list = append(list, T(element))
	}

	return list
}

func limitOf(params *apicore.Params) int {
	if !params.Has("limit") {
		return jobs.DefaultLimit
	}

	limit, err := strconv.Atoi(params.Text("limit"))
	if err != nil || limit < 1 || limit > jobs.MaxLimit {
		params.Fail("limit", fmt.Sprintf("must be a number from 1 to %d", jobs.MaxLimit))
	}

	return limit
}
