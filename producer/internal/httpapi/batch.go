package httpapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/base/textfile"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
)

// MaxBatch is the largest number of commands in one request.
const MaxBatch = 1000

// singleCommandHeaders are the headers that a batch refuses, each with the field of a BatchLine that replaces it.
var singleCommandHeaders = []struct{ header, field string }{
	{"Idempotency-Key", "commandId"},
	{"If-Match", "expectedVersion"},
	{"If-None-Match", "expectedVersion"},
	{api.UnitHeader, "unit"},
}

// result is the outcome of one line, or the error that prevented an outcome.
type result struct {
	outcome wire.Outcome
	err     error
	// omitsStates is true if the states are beyond the limit of the batch.
	omitsStates bool
}

// sendBatch is POST /v1/commands. The lines are published in order, without waiting for each other, and the response
// lists their results in the same order. A line that is no valid command gets a problem, and the others are still
// published. When the states have reached Config.MaxBatchBody, only the last line of each stream has one.
func (h *Handler) sendBatch(call *api.Call) error {
	for _, refused := range singleCommandHeaders {
		if call.Request.Header.Get(refused.header) != "" {
			return api.MalformedKey(refused.header,
				"a batch does not accept this header; set "+refused.field+" on each line instead")
		}
	}

	if call.Request.Header.Get("Cqrs-Await") != "" {
		return api.Malformed("Cqrs-Await", "a batch cannot wait for events that follow; send the command by itself")
	}

	prefer, err := api.ParsePreferences(call.Request.Header)
	if err != nil {
		return err
	}

	waitFor, err := h.parseWaitFor(call.Request.Header)
	if err != nil {
		return err
	}

	metadata, err := parseMetadata(call.Request.Header)
	if err != nil {
		return err
	}

	body, err := h.readBody(call, h.cfg.MaxBatchBody, "application/x-ndjson", "application/ndjson", "application/jsonl")
	if err != nil {
		return err
	}

	lines, err := splitLines(body)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(call.Request.Context(), prefer.Timeout())
	defer cancel()

	renderTimeout := prefer.Timeout() + renderGracePeriod
	renderCtx, cancelRender := context.WithTimeout(call.Request.Context(), renderTimeout)
	defer cancelRender()

	submissions := make([]submission, len(lines))
	results := make([]chan result, len(lines))
	states := newBatchStates(h.cfg.MaxBatchBody)
	lastLines := map[event.Address]int{} // the last line that was published to each stream
	refused := map[event.Address]error{}
	for i, line := range lines {
		done := make(chan result, 1)
		results[i] = done
		sub, err := h.readLine(ctx, call, line, prefer, metadata, refused)
		submissions[i] = sub
		if err != nil {
			done <- result{err: err}
			continue
		}

		onOutcome := func(outcome wire.Outcome, err error) {
			outcome, isReduced := states.receive(i, outcome)
			done <- result{outcome: outcome, err: err, omitsStates: isReduced}
		}
		err = h.cfg.Commands.Enqueue(ctx, sub.command, sub.aggregate.Name, sub.contentType, sub.body, onOutcome)
		if err != nil {
			done <- result{err: err}
			continue
		}

		lastLines[sub.command.Address()] = i
	}

	call.Writer.Header().Set("Content-Type", "application/x-ndjson")
	call.Writer.Header().Set("Cache-Control", "no-store")
	var written int64
	for i, sub := range submissions {
		lineResult := <-results[i]
		if lastLines[sub.command.Address()] == i {
			lineResult.outcome, lineResult.omitsStates = states.complete(i, lineResult.outcome), false
		} else if written >= h.cfg.MaxBatchBody { // JSON is larger, and some states come from the history
			lineResult.omitsStates = true
		}

		line := h.responseLine(ctx, renderCtx, call, sub, lineResult, waitFor)
		written += int64(len(line))
		if _, err := call.Writer.Write(line); err != nil {
			return nil // the caller has disconnected; the published commands are still decided
		}
	}

	if len(lines) == 0 {
		call.Writer.WriteHeader(http.StatusOK)
	}

	return nil
}

// renderGracePeriod is how long a batch may still read from the history after its wait has ended. One late line can use
// up the whole wait, and the later lines still need their states.
const renderGracePeriod = 5 * time.Second

// responseLine renders the result of one line of a batch. waitCtx limits the wait for the read models in waitFor, and
// renderCtx limits the lookups in the history.
func (h *Handler) responseLine(
	waitCtx, renderCtx context.Context,
	call *api.Call,
	sub submission,
	lineResult result,
	waitFor []string,
) []byte {
	if lineResult.err != nil && sub.aggregate == nil { // the line was rejected before it got a command ID
		return h.problemLine(call, sub, lineResult.err)
	}
	if lineResult.err != nil {
		return h.problemLine(call, sub, commandProblem(sub.command.ID, lineResult.err))
	}

	isOmitted := lineResult.omitsStates && sub.command.ReturnState
	if isOmitted {
		sub.command.ReturnState, sub.command.AllStates = false, false
	}

	resp := h.buildResponse(renderCtx, sub, lineResult.outcome)
	if resp.accepted == nil {
		resp.problem.StateOmitted = isOmitted && resp.problem.State != nil
		return h.problemLine(call, sub, resp.problem)
	}

	resp.accepted.Behind = h.waitForModels(waitCtx, waitFor, lineResult.outcome)
	resp.accepted.Status = http.StatusOK
	resp.accepted.StateOmitted = isOmitted
	line, err := api.Encode(resp.accepted)
	if err != nil {
		return h.problemLine(call, sub, err)
	}

	return line
}

// problemLine renders an error as a line of the response to a batch.
func (h *Handler) problemLine(call *api.Call, sub submission, err error) []byte {
	problem := *api.ProblemOf(err)
	if problem.Code == api.CodeInternal {
		h.cfg.Logger.Error("line of a batch failed", "path", sub.path, "traceId", call.Trace.TraceID, "error", err)
	}

	if sub.hasKey {
		problem.NoteEarlierAttempts()
	}

	problem.TraceID = call.Trace.TraceID
	problem.Instance = cmp.Or(sub.path, call.Request.URL.EscapedPath())
	line, err := api.Encode(&problem)
	if err != nil { // cannot happen: the state would have to be invalid JSON
		return []byte(`{"status":500,"code":"internal"}` + "\n")
	}

	return line
}

// splitLines returns the lines of a batch that are not blank. Invalid text and more than MaxBatch lines are errors.
// The gateway's rate limits must count at least these lines.
func splitLines(body []byte) ([][]byte, error) {
	text, err := textfile.Decode(body)
	if err != nil {
		return nil, api.NewProblem(api.CodeMalformed, "None of the batch was published, because "+err.Error()+".")
	}

	var lines [][]byte
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}

		if len(lines) == MaxBatch {
			return nil, api.NewProblem(api.CodeTooLarge,
				fmt.Sprintf("The batch has more than %d lines; none of it was published.", MaxBatch))
		}

		lines = append(lines, line)
	}

	return lines, nil
}

// readLine turns a line into a submission. Its errors are Problems about the line. metadata is the metadata of the
// whole batch, and refused is passed to admitLine.
func (h *Handler) readLine(
	ctx context.Context,
	call *api.Call,
	line []byte,
	prefer api.Preferences,
	metadata event.Metadata,
	refused map[event.Address]error,
) (sub submission, _ error) {
	var input api.BatchLine
	defer func() { sub.hasKey = input.CommandID != "" }()

	if int64(len(line)) > h.cfg.MaxBody {
		return submission{}, api.TooLarge(h.cfg.MaxBody)
	}

	release, err := h.reserveDecoding(call, line)
	if err != nil {
		return submission{}, err
	}
	defer release()

	switch err := strictjson.Decode(line, &input); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return submission{}, api.NewProblem(api.CodeMalformed,
			"The line cannot be read: there is more after the object.")
	case err != nil:
		return submission{}, api.NewProblem(api.CodeMalformed, "The line cannot be read: "+jsonMessage(err)+".")
	}

	typ := h.guard.Aggregate(input.Aggregate)
	if typ == nil {
		return submission{}, api.NewProblem(api.CodeUnknownAggregate,
			"There is no aggregate type "+reads.Quote(input.Aggregate)+"; there are "+
				strings.Join(h.aggregateNames(), ", ")+".")
	}

	commandType, ok := typ.Command(input.Command)
	if !ok || !commandType.Public {
		return submission{}, unknownCommand(typ, input.Command)
	}

	if err := h.guard.CheckCommand(ctx, call.Origin(), commandType.Type); err != nil {
		return submission{}, err
	}

	id, err := wire.ParseStreamID(input.ID)
	if err != nil {
		return submission{}, api.Malformed("id", api.ValidationMessage(err))
	}
	if err := checkKey("commandId", input.CommandID); input.CommandID != "" && err != nil {
		return submission{}, err
	}

	var expected *event.Version
	if len(input.ExpectedVersion) > 0 {
		v, ok := api.ParseNatural(strings.Trim(string(input.ExpectedVersion), `"`))
		if !ok {
			return submission{}, api.Malformed("expectedVersion",
				"it must be a version: a whole number, at least 0")
		}

		expected = new(event.Version(v))
	}

	sub = submission{aggregate: typ, path: "/v1/" + typ.Plural + "/" + input.ID + "/" + input.Command}
	sub.command, err = h.newCommand(call, typ, commandType, id, input.CommandID, expected, prefer)
	if err != nil {
		return submission{}, err
	}

	if !prefer.Async {
		if err := h.admitLine(ctx, call, &sub.command, refused); err != nil {
			return sub, err
		}
	}

	if err := sub.setMetadata(ctx, "metadata", metadata.With(input.Metadata)); err != nil {
		return sub, err
	}

	sub.contentType, sub.body, err = h.encodeCommand(call, typ, commandType, input.Data)
	if err != nil {
		return sub, err
	}

	sub.hasKey = input.CommandID != ""
	if err := h.prepare(ctx, &sub); err != nil {
		return sub, err
	}

	if err := h.assign(ctx, &sub, "unit", input.Unit); err != nil {
		return sub, err
	}

	return sub, h.sign(call, &sub)
}

// admitLine refuses a command whose outcome would arrive after the deadline of ctx. refused collects the streams of
// such commands. Their later lines are refused, too, because they would otherwise overtake the retry.
func (h *Handler) admitLine(
	ctx context.Context, call *api.Call, cmd *wire.Command, refused map[event.Address]error,
) error {
	if err := refused[cmd.Address()]; err != nil {
		return err
	}

	deadline, _ := ctx.Deadline()
	err := h.cfg.Commands.CheckBacklog(cmd, time.Until(deadline))
	if overload, ok := errors.AsType[*transport.OverloadError](err); ok {
		refused[cmd.Address()] = err
		call.Writer.Header().Set("Retry-After", retryAfter(overload))
	}

	return err
}

// jsonMessage describes an error of encoding/json without the names of Go types.
func jsonMessage(err error) string {
	var syntaxErr *json.SyntaxError
	var typeErr *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntaxErr):
		return fmt.Sprintf("%s at byte %d", syntaxErr, syntaxErr.Offset)
	case errors.As(err, &typeErr) && typeErr.Field == "":
		return "it is a " + typeErr.Value + ", not an object"
	case errors.As(err, &typeErr) && typeErr.Field == "metadata":
		return "metadata must be an object whose values are strings"
	case errors.As(err, &typeErr):
		return fmt.Sprintf("%s is a %s, not a string", typeErr.Field, typeErr.Value)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return "it ends too early"
	}

	return strings.TrimPrefix(err.Error(), "json: ")
}

func (h *Handler) aggregateNames() []string {
	names := make([]string, len(h.cfg.Aggregates))
	for i, t := range h.cfg.Aggregates {
		names[i] = t.Name
	}

	return names
}
