package personaldata

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

//go:embed routes.yaml
var routes string

// The paths of the operations. The subject is a query parameter, because its ID may contain any character.
const (
	erasePath   = "/v1/personal-data/erase"
	previewPath = "/v1/personal-data/preview"
	exportPath  = "/v1/personal-data/export"
)

// The limits of the parameter "wait". The maximum leaves time for the response within the timeout in routes.yaml.
const (
	minWait = time.Second
	maxWait = 50 * time.Second
)

// operations returns the HTTP operations.
func (s service) operations() []operator.Operation {
	const (
		aboutSubject = "The ID of the data subject."
		aboutTypes   = "Only the streams of these aggregate types, separated by commas. Required if the subject is a " +
			"number that is the ID of a stream in several types."
		aboutWait = "How long to wait for commands and read models, from 1s to 50s. The default is 30s."
	)
	targetParams := map[string]string{
		"subject":    aboutSubject,
		"aggregates": aboutTypes,
		"stream":     "Instead of a subject: one stream with all its subjects, as AGGREGATE/ID.",
		"wait":       aboutWait,
	}

	erase := newOperation(s, s.recordAndErase, apidoc.Operation{
		Method:  http.MethodPost,
		Path:    erasePath,
		ID:      "erasePersonalData",
		Summary: "Erase the personal data of a subject or a stream",
		About: "This cannot be undone, and needs the permission `personal_data.erase`. The receipt's `status` is " +
			"`complete`, `pending` or `no_data`. Repeat the request while it is `pending`.",
		Query:    targetParams,
		Response: exampleReceipt(StatusComplete, ErasedStream{Aggregate: "booking", ID: "b-1", DestroyedKeys: 2}),
	})
	preview := newOperation(s, s.preview, apidoc.Operation{
		Method:   http.MethodGet,
		Path:     previewPath,
		ID:       "previewErasure",
		Summary:  "List the streams that an erasure would change",
		About:    "This needs the permission `personal_data.erase`. The `status` is `preview` or `no_data`.",
		Query:    targetParams,
		Response: exampleReceipt(statusPreview, ErasedStream{Aggregate: "booking", ID: "b-1", RemainingKeys: 2}),
	})
	export := newOperation(s, s.export, apidoc.Operation{
		Method:   http.MethodGet,
		Path:     exportPath,
		ID:       "exportPersonalData",
		Summary:  "Export the personal data of a subject",
		About:    "This needs the permission `personal_data.export`.",
		Query:    map[string]string{"subject": aboutSubject, "aggregates": aboutTypes, "wait": aboutWait},
		Response: exampleData(),
		Problems: []string{api.CodeBehind},
	})
	return []operator.Operation{erase, preview, export}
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

// newOperation returns an operation that parses its parameters and calls run, which checks the caller's permission.
func newOperation[Result any](
	s service,
	run func(context.Context, erasure.Target, time.Duration) (Result, error),
	description apidoc.Operation,
) operator.Operation {
	description.Tag = "personal data"
	description.Private = true
	description.Status = http.StatusOK
	handle := func(ctx context.Context, args map[string]string) (any, error) {
		target, err := s.parseTarget(ctx, args["subject"], args["aggregates"], args["stream"])
		if err != nil {
			return nil, err
		}

		wait, err := parseWait(args["wait"])
		if err != nil {
			return nil, err
		}

		result, err := run(ctx, target, wait)
		if ambiguous, ok := errors.AsType[*ambiguousError](err); ok {
			return nil, api.Malformed("aggregates", "is required, because "+ambiguous.Error())
		}
		if description.Method == http.MethodPost && api.IsUnavailable(err) {
			// The usual text promises that nothing was changed.
			problem := api.NewProblem(api.CodeUnavailable,
				readstore.Reason(err)+" The erasure may have begun; repeat the request to complete it.")
			return nil, &api.CausedProblem{Problem: problem, Cause: err}
		}

		return result, err
	}

	return operator.Operation{Operation: description, ChecksPermission: true, Handle: handle}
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
