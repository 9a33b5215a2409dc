package api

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
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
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

// postBatch is POST /v1/commands. The lines are published in order, without waiting for each other, and answered in the
// same order. A line that cannot be read is answered with a problem; the others are published all the same.
func (a *API) postBatch(c *call) error {
	for _, header := range []string{"Idempotency-Key", "If-Match", "If-None-Match", unitHeader} {
		if c.r.Header.Get(header) != "" {
			return malformed(header, "a batch sets it on each line, as commandId, expectedVersion or unit")
		}
	}

	if c.r.Header.Get("Cqrs-Await") != "" {
		return malformed("Cqrs-Await", "a batch cannot wait for what follows; send the command by itself")
	}

	prefer, err := preferred(c.r.Header)
	if err != nil {
		return err
	}

	waitFor, err := a.waitFor(c.r.Header)
	if err != nil {
		return err
	}

	body, err := a.readBody(c, a.cfg.MaxBatchBody, "application/x-ndjson", "application/ndjson", "application/jsonl")
	if err != nil {
		return err
	}

	lines, err := splitLines(body)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), prefer.patience())
	defer cancel()
	submissions := make([]submission, len(lines))
	results := make([]chan result, len(lines))
	var held atomic.Int64 // the bytes of the states that wait for their turn
	for i, line := range lines {
		results[i] = make(chan result, 1)
		s, err := a.readLine(c, line, prefer)
		submissions[i] = s
		if err == nil {
			done := results[i]
			err = a.cfg.Commands.Enqueue(ctx, s.command, s.aggregate.Name, s.contentType, s.body,
				func(o event.Outcome, err error) {
					if held.Add(
						stateBytes(o)) > a.cfg.MaxBatchBody { // the others are read from the history, one at a time
						o = withoutStates(o)
					}

					done <- result{o, err}
				})
		}

		if err != nil {
			results[i] <- result{err: err}
		}
	}

	c.w.Header().Set("Content-Type", "application/x-ndjson")
	c.w.Header().Set("Cache-Control", "no-store")
	for i, s := range submissions {
		r := <-results[i]
		if _, err := c.w.Write(a.batchAnswer(ctx, c, s, r, waitFor)); err != nil {
			return nil // the caller has gone; what was published is still decided
		}
	}

	if len(lines) == 0 {
		c.w.WriteHeader(http.StatusOK)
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
func (a *API) batchAnswer(ctx context.Context, c *call, s submission, r result, waitFor []string) []byte {
	err := r.err
	if err == nil {
		if ans := a.answer(ctx, s, r.outcome, waitFor, r.outcome.Position); ans.accepted != nil {
			ans.accepted.Status = http.StatusOK
			line, eerr := encode(ans.accepted)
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

	p := *problemOf(err)
	if p.Code == codeInternal {
		a.cfg.Logger.Error("line of a batch failed", "path", s.path, "traceId", c.trace.TraceID, "error", err)
	}

	p.TraceID = c.trace.TraceID
	p.Instance = cmp.Or(s.path, c.r.URL.EscapedPath())
	line, err := encode(&p)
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
			return nil, problem(codeTooLarge,
				fmt.Sprintf("The batch has more than %d lines; none of it was published.", MaxBatch))
		}

		lines = append(lines, line)
	}

	return lines, nil
}

// readLine turns a line into a submission. Its errors are Problems about the line.
func (a *API) readLine(c *call, line []byte, prefer preferences) (submission, error) {
	var in BatchLine
	if int64(len(line)) > a.cfg.MaxBody {
		return submission{}, tooLarge(a.cfg.MaxBody)
	}
	if !utf8.Valid(line) {
		return submission{}, problem(codeMalformed, "The line is not valid UTF-8.")
	}

	switch err := strictjson.Decode(line, &in); {
	case errors.Is(err, strictjson.ErrMore):
		return submission{}, problem(codeMalformed, "The line cannot be read: there is more after the object.")
	case err != nil:
		return submission{}, problem(codeMalformed, "The line cannot be read: "+jsonMessage(err)+".")
	}

	t := a.service.Aggregate(in.Aggregate)
	if t == nil {
		return submission{}, problem(codeUnknownAggregate,
			"There is no aggregate type "+clip(in.Aggregate)+"; there are "+strings.Join(a.names(), ", ")+".")
	}

	ct, ok := t.Command(in.Command)
	if !ok || !ct.Public {
		return submission{}, unknownCommand(t, in.Command)
	}

	if err := a.service.CheckCommand(c.r.Context(), c.origin(), ct.Type); err != nil {
		return submission{}, err
	}

	id, err := event.ParseStreamID(in.ID)
	if err != nil {
		return submission{}, malformed("id", streamMessage(err))
	}
	if in.CommandID != "" && event.CheckCommandID(in.CommandID) != nil {
		return submission{}, malformed("commandId", "it must be 1 to 64 printable ASCII characters")
	}

	var expected *event.Version
	if len(in.ExpectedVersion) > 0 {
		v, ok := natural(strings.Trim(string(in.ExpectedVersion), `"`))
		if !ok {
			return submission{}, malformed("expectedVersion", "it must be a version: a whole number, at least 0")
		}

		expected = new(event.Version(v))
	}

	s := submission{aggregate: t, path: "/v1/" + t.Plural + "/" + in.ID + "/" + in.Command}
	if s.command, err = a.command(c, t, ct, id, in.CommandID, expected, prefer); err != nil {
		return submission{}, err
	}

	if s.contentType, s.body, err = a.encodeCommand(t, ct, in.Data); err != nil {
		return s, err
	}

	if err := a.assign(c.r.Context(), &s, "unit", in.Unit); err != nil {
		return s, err
	}

	return s, a.sign(c, &s)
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

func (a *API) names() []string {
	names := make([]string, len(a.cfg.Aggregates))
	for i, t := range a.cfg.Aggregates {
		names[i] = t.Name
	}

	return names
}
