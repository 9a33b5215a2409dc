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

// result is what became of one line.
type result struct {
	outcome event.Outcome
	err     error
}

// SendBatch is POST /v1/commands. The lines are published in order, without waiting for each other, and answered in the
// same order. A line that cannot be read is answered with a problem; the others are published all the same.
func (h *Handler) SendBatch(c *apicore.Call) error {
	for _, header := range []string{"Idempotency-Key", "If-Match", "If-None-Match", UnitHeader} {
		if c.Request.Header.Get(header) != "" {
			return apicore.Malformed(header, "a batch sets it on each line, as commandId, expectedVersion or unit")
		}
	}

	if c.Request.Header.Get("Cqrs-Await") != "" {
		return apicore.Malformed("Cqrs-Await", "a batch cannot wait for what follows; send the command by itself")
	}

	prefer, err := apicore.ParsePreferences(c.Request.Header)
	if err != nil {
		return err
	}

	waitFor, err := h.waitFor(c.Request.Header)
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
	var held atomic.Int64 // the bytes of the states that wait for their turn
	for i, line := range lines {
		results[i] = make(chan result, 1)
		s, err := h.readLine(c, line, prefer)
		submissions[i] = s
		if err == nil {
			done := results[i]
			err = h.cfg.Commands.Enqueue(ctx, s.command, s.aggregate.Name, s.contentType, s.body,
				func(o event.Outcome, err error) {
					if held.Add(
						stateBytes(o)) > h.cfg.MaxBatchBody { // the others are read from the history, one at a time
						o = withoutStates(o)
					}

					done <- result{o, err}
				})
		}

		if err != nil {
			results[i] <- result{err: err}
		}
	}

	c.Writer.Header().Set("Content-Type", "application/x-ndjson")
	c.Writer.Header().Set("Cache-Control", "no-store")
	for i, s := range submissions {
		r := <-results[i]
		if _, err := c.Writer.Write(h.batchAnswer(ctx, c, s, r, waitFor)); err != nil {
			return nil // the caller has gone; what was published is still decided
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

// batchAnswer returns the line that answers a line.
func (h *Handler) batchAnswer(ctx context.Context, c *apicore.Call, s submission, r result, waitFor []string) []byte {
	err := r.err
	if err == nil {
		if ans := h.answer(ctx, s, r.outcome, waitFor, r.outcome.Position); ans.accepted != nil {
			ans.accepted.Status = http.StatusOK
			line, eerr := apicore.Encode(ans.accepted)
			if eerr == nil {
				return line
			}

			err = eerr
		} else {
			err = ans.problem
		}
	} else if s.aggregate != nil {
		err = commandProblem(s.command.ID, err)
	}

	p := *apicore.ProblemOf(err)
	if p.Code == apicore.CodeInternal {
		h.cfg.Logger.Error("line of a batch failed", "path", s.path, "traceId", c.Trace.TraceID, "error", err)
	}

	p.TraceID = c.Trace.TraceID
	p.Instance = cmp.Or(s.path, c.Request.URL.EscapedPath())
	line, err := apicore.Encode(&p)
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
	var in BatchLine
	if int64(len(line)) > h.cfg.MaxBody {
		return submission{}, apicore.TooLarge(h.cfg.MaxBody)
	}
	if !utf8.Valid(line) {
		return submission{}, apicore.NewProblem(apicore.CodeMalformed, "The line is not valid UTF-8.")
	}

	switch err := strictjson.Decode(line, &in); {
	case errors.Is(err, strictjson.ErrTrailingData):
		return submission{}, apicore.NewProblem(apicore.CodeMalformed,
			"The line cannot be read: there is more after the object.")
	case err != nil:
		return submission{}, apicore.NewProblem(apicore.CodeMalformed, "The line cannot be read: "+jsonMessage(err)+".")
	}

	t := h.service.Aggregate(in.Aggregate)
	if t == nil {
		return submission{}, apicore.NewProblem(apicore.CodeUnknownAggregate,
			"There is no aggregate type "+queryservice.Quote(in.Aggregate)+"; there are "+
				strings.Join(h.names(), ", ")+".")
	}

	ct, ok := t.Command(in.Command)
	if !ok || !ct.Public {
		return submission{}, unknownCommand(t, in.Command)
	}

	if err := h.service.CheckCommand(c.Request.Context(), c.Origin(), ct.Type); err != nil {
		return submission{}, err
	}

	id, err := event.ParseStreamID(in.ID)
	if err != nil {
		return submission{}, apicore.Malformed("id", apicore.ValidationMessage(err))
	}
	if in.CommandID != "" && event.CheckCommandID(in.CommandID) != nil {
		return submission{}, apicore.Malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	var expected *event.Version
	if len(in.ExpectedVersion) > 0 {
		v, ok := apicore.ParseNatural(strings.Trim(string(in.ExpectedVersion), `"`))
		if !ok {
			return submission{}, apicore.Malformed("expectedVersion",
				"it must be a version: a whole number, at least 0")
		}

		expected = new(event.Version(v))
	}

	s := submission{aggregate: t, path: "/v1/" + t.Plural + "/" + in.ID + "/" + in.Command}
	if s.command, err = h.command(c, t, ct, id, in.CommandID, expected, prefer); err != nil {
		return submission{}, err
	}

	if s.contentType, s.body, err = h.encodeCommand(t, ct, in.Data); err != nil {
		return s, err
	}

	if err := h.assign(c.Request.Context(), &s, "unit", in.Unit); err != nil {
		return s, err
	}

	return s, h.sign(c, &s)
}

// jsonMessage puts an error of encoding/json into the caller's terms.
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

func (h *Handler) names() []string {
	names := make([]string, len(h.cfg.Aggregates))
	for i, t := range h.cfg.Aggregates {
		names[i] = t.Name
	}

	return names
}

// AnonymousMaySend is route.anonymous for batches, so that no large body is read only to deny each of its lines.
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
