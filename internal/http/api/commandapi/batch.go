package commandapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"unicode/utf8"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
)

// MaxBatch is the largest number of commands in one request.
const MaxBatch = 1000

// BatchLine is one line of a batch of commands.
type BatchLine struct {
	Aggregate       string          `json:"aggregate" doc:"Name of the aggregate type." example:"order"`
	ID              string          `json:"id" doc:"The aggregate's stream ID."`
	Command         string          `json:"command" doc:"The command, as in its path." example:"place"`
	CommandID       string          `json:"commandId,omitempty" doc:"The idempotency key; if absent, one is generated and returned." minLength:"1" maxLength:"64"`
	ExpectedVersion json.RawMessage `json:"expectedVersion,omitempty" doc:"The version that the aggregate must have; 0 if it must not exist."`
	Unit            string          `json:"unit,omitempty" doc:"The customer that the command is for, like the header Cqrs-Unit of a single command."`
	Data            json.RawMessage `json:"data,omitempty" doc:"The command's body."`
}

// result is the outcome of one line, or the error that prevented an outcome.
type result struct {
	outcome event.Outcome
	err     error
}

// SendBatch is POST /v1/commands. The lines are published in order, without waiting for each other, and the response
// lists their results in the same order. A line that cannot be read gets a problem. The other lines are still
// published.
func (h *Handler) SendBatch(c *apicore.Call) error {
	for _, header := range []string{"Idempotency-Key", "If-Match", "If-None-Match", UnitHeader} {
		if c.Request.Header.Get(header) != "" {
			return apicore.Malformed(header, "a batch sets it on each line, as commandId, expectedVersion or unit")
		}
	}

	if c.Request.Header.Get("Cqrs-Await") != "" {
		return apicore.Malformed("Cqrs-Await", "a batch cannot wait for events that follow; send the command by itself")
	}

	prefer, err := apicore.ParsePreferences(c.Request.Header)
	if err != nil {
		return err
	}

	waitFor, err := h.parseWaitFor(c.Request.Header)
	if err != nil {
		return err
	}

	body, err := h.readBody(c, h.cfg.MaxBatchBody, "application/x-ndjson", "application/ndjson", "application/jsonl")
	if err != nil {
		return err
	}

	lines, err := splitLines(body)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), prefer.Timeout())
	defer cancel()
	submissions := make([]submission, len(lines))
	results := make([]chan result, len(lines))
	// A result stays in memory until all earlier lines have been written, so the total size of the states is limited.
	// The states beyond the limit are read from the history, one at a time.
	var totalStateBytes atomic.Int64
	for i, line := range lines {
		done := make(chan result, 1)
		results[i] = done
		sub, err := h.readLine(c, line, prefer)
		submissions[i] = sub
		if err != nil {
			done <- result{err: err}
			continue
		}

		onOutcome := func(outcome event.Outcome, err error) {
			if totalStateBytes.Add(stateBytes(outcome)) > h.cfg.MaxBatchBody {
				outcome = withoutStates(outcome)
			}

			done <- result{outcome: outcome, err: err}
		}
		err = h.cfg.Commands.Enqueue(ctx, sub.command, sub.aggregate.Name, sub.contentType, sub.body, onOutcome)
		if err != nil {
			done <- result{err: err}
		}
	}

	c.Writer.Header().Set("Content-Type", "application/x-ndjson")
	c.Writer.Header().Set("Cache-Control", "no-store")
	for i, s := range submissions {
		line := h.responseLine(ctx, c, s, <-results[i], waitFor)
		if _, err := c.Writer.Write(line); err != nil {
			return nil // the caller has disconnected; the published commands are still decided
		}
	}

	if len(lines) == 0 {
		c.Writer.WriteHeader(http.StatusOK)
	}

	return nil
}

func stateBytes(o event.Outcome) int64 {
	n := len(o.State)
	for _, s := range o.Streams {
		n += len(s.State)
	}

	return int64(n)
}

func withoutStates(o event.Outcome) event.Outcome {
	o.State, o.Streams = nil, slices.Clone(o.Streams)
	for i := range o.Streams {
		o.Streams[i].State = nil
	}

	return o
}

// responseLine renders the result of one line of a batch.
func (h *Handler) responseLine(ctx context.Context, c *apicore.Call, s submission, r result, waitFor []string) []byte {
	if r.err != nil && s.aggregate == nil { // the line did not get as far as a command ID
		return h.problemLine(c, s, r.err)
	}
	if r.err != nil {
		return h.problemLine(c, s, commandProblem(s.command.ID, r.err))
	}

	resp := h.buildResponse(ctx, s, r.outcome, waitFor, r.outcome.Position)
	if resp.accepted == nil {
		return h.problemLine(c, s, resp.problem)
	}

	resp.accepted.Status = http.StatusOK
	line, err := apicore.Encode(resp.accepted)
	if err != nil {
		return h.problemLine(c, s, err)
	}

	return line
}

// problemLine renders an error as a line of the response to a batch.
func (h *Handler) problemLine(c *apicore.Call, s submission, err error) []byte {
	problem := *apicore.ProblemOf(err)
	if problem.Code == apicore.CodeInternal {
		h.cfg.Logger.Error("line of a batch failed", "path", s.path, "traceId", c.Trace.TraceID, "error", err)
	}

	problem.TraceID = c.Trace.TraceID
	problem.Instance = cmp.Or(s.path, c.Request.URL.EscapedPath())
	line, err := apicore.Encode(&problem)
	if err != nil { // cannot happen: the state would have to be invalid JSON
		return []byte(`{"status":500,"code":"internal"}` + "\n")
	}

	return line
}

func splitLines(body []byte) ([][]byte, error) {
	var lines [][]byte
	for line := range bytes.SplitSeq(body, []byte("\n")) {
		line = bytes.TrimSpace(line)
		if len(line) == 0 {
			continue
		}

		if len(lines) == MaxBatch {
			return nil, apicore.NewProblem(apicore.CodeTooLarge,
				fmt.Sprintf("The batch has more than %d lines; none of it was published.", MaxBatch))
		}

		lines = append(lines, line)
	}

	return lines, nil
}

// readLine turns a line into a submission. Its errors are Problems about the line.
func (h *Handler) readLine(c *apicore.Call, line []byte, prefer apicore.Preferences) (submission, error) {
	var input BatchLine
	if int64(len(line)) > h.cfg.MaxBody {
		return submission{}, apicore.TooLarge(h.cfg.MaxBody)
	}
	if !utf8.Valid(line) {
		return submission{}, apicore.NewProblem(apicore.CodeMalformed, "The line is not valid UTF-8.")
	}

	switch err := strictjson.Decode(line, &input); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return submission{}, apicore.NewProblem(apicore.CodeMalformed,
			"The line cannot be read: there is more after the object.")
	case err != nil:
		return submission{}, apicore.NewProblem(apicore.CodeMalformed, "The line cannot be read: "+jsonMessage(err)+".")
	}

	typ := h.service.Aggregate(input.Aggregate)
	if typ == nil {
		return submission{}, apicore.NewProblem(apicore.CodeUnknownAggregate,
			"There is no aggregate type "+queryservice.Quote(input.Aggregate)+"; there are "+
				strings.Join(h.aggregateNames(), ", ")+".")
	}

	commandType, ok := typ.Command(input.Command)
	if !ok || !commandType.Public {
		return submission{}, unknownCommand(typ, input.Command)
	}

	if err := h.service.CheckCommand(c.Request.Context(), c.Origin(), commandType.Type); err != nil {
		return submission{}, err
	}

	id, err := event.ParseStreamID(input.ID)
	if err != nil {
		return submission{}, apicore.Malformed("id", apicore.ValidationMessage(err))
	}
	if input.CommandID != "" && event.CheckCommandID(input.CommandID) != nil {
		return submission{}, apicore.Malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	var expected *event.Version
	if len(input.ExpectedVersion) > 0 {
		v, ok := apicore.ParseNatural(strings.Trim(string(input.ExpectedVersion), `"`))
		if !ok {
			return submission{}, apicore.Malformed("expectedVersion",
				"it must be a version: a whole number, at least 0")
		}

		expected = new(event.Version(v))
	}

	sub := submission{aggregate: typ, path: "/v1/" + typ.Plural + "/" + input.ID + "/" + input.Command}
	sub.command, err = h.newCommand(c, typ, commandType, id, input.CommandID, expected, prefer)
	if err != nil {
		return submission{}, err
	}

	sub.contentType, sub.body, err = h.encodeCommand(typ, commandType, input.Data)
	if err != nil {
		return sub, err
	}

	if err := h.assign(c.Request.Context(), &sub, "unit", input.Unit); err != nil {
		return sub, err
	}

	return sub, h.sign(c, &sub)
}

// jsonMessage describes an error of encoding/json without the names of Go types.
func jsonMessage(err error) string {
	var syntax *json.SyntaxError
	var typ *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return fmt.Sprintf("%s at byte %d", syntax, syntax.Offset)
	case errors.As(err, &typ) && typ.Field == "":
		return "it is a " + typ.Value + ", not an object"
	case errors.As(err, &typ):
		return fmt.Sprintf("%s is a %s, not a string", typ.Field, typ.Value)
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

// AnonymousMaySend reports whether an anonymous caller may send any command. It is the Route.Anonymous of batches, so
// that a large body is not read only to deny each of its lines.
func (h *Handler) AnonymousMaySend() bool {
	for _, t := range h.cfg.Aggregates {
		for _, ct := range t.Commands {
			if ct.Public && h.service.CanSend(principal.Principal{}, ct.Type) {
				return true
			}
		}
	}

	return false
}
