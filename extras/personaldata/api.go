package personaldata

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// The paths of the endpoints, which the subcommands call.
const (
	erasePath   = "/v1/personal-data/erase"
	previewPath = "/v1/personal-data/preview"
	exportPath  = "/v1/personal-data/export"
)

// The limits of the parameter "wait". The gateway's timeout leaves time for the response after the longest wait.
const (
	minWait        = time.Second
	maxWait        = 50 * time.Second
	gatewayTimeout = 60 * time.Second
)

// The subject is a query parameter, because its ID may contain any character.
var (
	typesParam = api.TextParam("aggregates", "Only the streams of these aggregate types, separated by commas. "+
		"Required if the subject is a number that is the ID of a stream in several types.")
	streamParam  = api.TextParam("stream", "Instead of a subject: one stream with all its subjects, as AGGREGATE/ID.")
	subjectParam = api.TextParam("subject", "The ID of the data subject.")
	waitParam    = api.TextParam("wait",
		"How long to wait for commands and read models, from 1s to 50s. The default is 30s.")
)

// table has the endpoints of personal data. Their permissions depend on the tenant of the target.
var table = api.Table[service]{
	{
		Method: http.MethodPost, Path: erasePath, Timeout: gatewayTimeout, Audit: true,
		Permission: api.ByHandler, Handle: handle(service.recordAndErase),
		Params: []api.Param{typesParam, streamParam, subjectParam, waitParam, operatorapi.AuthorParam},
		ID:     "erasePersonalData", Tag: "personal data", Summary: "Erase the personal data of a subject or a stream",
		About: "This cannot be undone, and needs the permission `personal_data.erase`. The receipt's `status` is " +
			"`complete`, `still_readable`, `pending` or `no_data`. Repeat the request only while it is `pending`. " +
			"`still_readable` means that the unmarked fields in `readableIn` contain erased values.",
		Responses: api.ReturnsExample(http.StatusOK,
			exampleReceipt(StatusComplete, ErasedStream{Aggregate: "booking", ID: "b-1", DestroyedKeys: 2})),
	},
	{
		Method: http.MethodGet, Path: previewPath, Timeout: gatewayTimeout, Audit: true,
		Permission: api.ByHandler, Handle: handle(service.preview),
		Params: []api.Param{typesParam, streamParam, subjectParam, waitParam},
		ID:     "previewErasure", Tag: "personal data", Summary: "List the streams that an erasure would change",
		About: "This needs the permission `personal_data.erase`. The `status` is `preview` or `no_data`.",
		Responses: api.ReturnsExample(http.StatusOK,
			exampleReceipt(statusPreview, ErasedStream{Aggregate: "booking", ID: "b-1", RemainingKeys: 2})),
	},
	{
		Method: http.MethodGet, Path: exportPath, Timeout: gatewayTimeout, Audit: true,
		Permission: api.ByHandler, Handle: handle(service.export),
		Params: []api.Param{typesParam, subjectParam, waitParam},
		ID:     "exportPersonalData", Tag: "personal data", Summary: "Export the personal data of a subject",
		About:     "This needs the permission `personal_data.export`.",
		Responses: api.ReturnsExample(http.StatusOK, exampleData()), Problems: []string{api.CodeBehind},
	},
}

// recordAndErase records who has requested an erasure. The record leaves the target out, because it is kept forever,
// and a caller may have entered an e-mail address instead of an ID.
func (s service) recordAndErase(ctx context.Context, target erasure.Target, wait time.Duration) (Receipt, error) {
	if err := s.authorize(ctx, personal.EraseAction, target); err != nil {
		return Receipt{}, err
	}

	action := jobs.Action{Verb: "personal-data erase", Author: jobs.AuthorOf(ctx)}
	if err := action.Check(); err != nil {
		return Receipt{}, api.NewProblem(api.CodeMalformed, api.ValidationMessage(err))
	}

	if err := s.Consumers.Record(ctx, action); err != nil {
		return Receipt{}, err
	}

	return s.erase(ctx, target, wait)
}

// handle returns a handler that parses the parameters and calls run, which checks the caller's permission.
func handle[Result any](
	run func(service, context.Context, erasure.Target, time.Duration) (Result, error),
) func(service, *api.Call) error {
	return func(s service, call *api.Call) error {
		ctx := operatorapi.WithAuthor(call)
		param := call.Params.Text
		target, targetErr := s.parseTarget(ctx, param("subject"), param("aggregates"), param("stream"))
		wait, waitErr := parseWait(param("wait"))
		if err := cmp.Or(call.Params.Err(), targetErr, waitErr); err != nil {
			return err
		}

		result, err := run(s, ctx, target, wait)
		if ambiguous, ok := errors.AsType[*ambiguousError](err); ok {
			return api.Malformed("aggregates", "is required, because "+ambiguous.Error())
		}
		if call.Request.Method == http.MethodPost && api.IsUnavailable(err) {
			// The usual text promises that nothing was changed.
			detail := readstore.Reason(err) + " The erasure may have begun; repeat the request to complete it."
			return api.NewProblem(api.CodeUnavailable, detail).Because(err)
		}
		if err != nil {
			return err
		}

		return call.WriteJSON(http.StatusOK, result)
	}
}

// parseTarget returns the target that the parameters "subject", "aggregates" and "stream" select.
func (s service) parseTarget(ctx context.Context, subject, types, stream string) (target erasure.Target, err error) {
	param := "subject"
	aggregate, id, isStream := strings.Cut(stream, "/")
	switch {
	case stream == "" && types == "":
		target, err = s.subjectTarget(ctx, subject, nil)
	case stream == "":
		if personal.CheckSubject(subject) == nil {
			param = "aggregates"
		}

		target, err = s.subjectTarget(ctx, subject, strings.Split(types, ","))
	case subject != "" || types != "":
		return target, api.Malformed("stream", "cannot be combined with subject or aggregates")
	case !isStream && s.Program.HasPersonalFields():
		return target, api.Malformed("stream",
			"must be AGGREGATE/ID, where AGGREGATE is one of "+strings.Join(s.personalTypeNames(), ", "))
	default:
		param = "stream"
		target, err = s.streamTarget(ctx, aggregate, event.StreamID(id))
	}

	switch {
	case errors.Is(err, errNoMarks):
		return target, api.NewProblem(api.CodeNotFound, "No field of this application is marked as personal.")
	case errors.Is(err, event.ErrInvalid) && !errors.Is(err, event.ErrNoTenant):
		return target, api.Malformed(param, api.ValidationMessage(err))
	default:
		return target, err
	}
}

// parseWait returns the value of the parameter "wait".
func parseWait(text string) (time.Duration, error) {
	if text == "" {
		return defaultWait, nil
	}

	wait, err := time.ParseDuration(text)
	if err != nil || wait < minWait || wait > maxWait {
		return 0, api.Malformed("wait", fmt.Sprintf("must be a duration from %v to %v", minWait, maxWait))
	}

	return wait, nil
}

// exampleTime is the time in the examples of the API documentation.
var exampleTime = time.Date(2026, time.March, 1, 9, 30, 0, 0, time.UTC)

func exampleReceipt(status Status, stream ErasedStream) Receipt {
	receipt := newReceipt(erasure.Target{Subject: "g-17"}, nil)
	receipt.Status = status
	receipt.Streams = []ErasedStream{stream}
	if status == StatusComplete {
		receipt.ErasedAt = exampleTime
		receipt.Remains = keyRemainders
	}

	return receipt
}

func exampleData() SubjectData {
	fields := json.RawMessage(`{"guestId": "g-17", "name": "Ada"}`)
	booked := ExportedEvent{
		Type:         "hotel.v1.Booked",
		Version:      1,
		Time:         exampleTime,
		RecordedTime: exampleTime,
		Data:         fields,
	}
	return SubjectData{
		Subject:    "g-17",
		ExportedAt: exampleTime,
		Streams:    []ExportedStream{{Aggregate: "booking", ID: "b-1", State: fields, Events: []ExportedEvent{booked}}},
	}
}
