package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/httpproblem"
	"github.com/cqrsflow/cqrsflow/internal/readside/queryservice"
	"github.com/cqrsflow/cqrsflow/producer"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// submission is a command that is ready to be published.
type submission struct {
	aggregate   *aggregates.Type
	command     event.Command
	contentType string
	body        []byte
	path        string
}

// post is POST /v1/{aggregates}/{id}/{command}.
func (a *API) post(c *call) error {
	prefer, err := preferred(c.r.Header)
	if err != nil {
		return err
	}

	s, err := a.readCommand(c, prefer)
	if err != nil {
		return err
	}

	waitFor, err := a.waitFor(c.r.Header)
	if err != nil {
		return err
	}

	until, err := a.until(c)
	if err != nil {
		return err
	}
	if prefer.async && !prefer.waitSet {
		return a.publishOnly(c, s)
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), prefer.patience())
	defer cancel()
	var o, last event.Outcome
	if until == nil {
		o, err = a.cfg.Commands.Do(ctx, s.command, s.aggregate.Name, s.contentType, s.body)
	} else {
		o, last, err = a.cfg.Commands.Await(ctx, s.command, s.aggregate.Name, s.contentType, s.body, *until)
	}

	if prefer.async && errors.Is(err, producer.ErrPending) && c.r.Context().Err() == nil {
		return a.pending(c, s)
	}

	status := http.StatusOK
	if err != nil && o.Kind == event.Accepted { // only what follows is late
		status, err = http.StatusAccepted, nil
	}
	if err != nil {
		return commandProblem(s.command.ID, err)
	}

	through := []event.Position{o.Position}
	if !last.Position.IsZero() && last.Position != o.Position {
		through = append(through, last.Position)
	}

	ans := a.answer(ctx, s, o, waitFor, through...)
	if ans.problem != nil {
		return ans.problem
	}

	if last.Kind != 0 {
		if err := a.followed(ctx, s, ans.accepted, last, until.Events); err != nil {
			return err
		}
	}

	h := c.w.Header()
	h.Set("ETag", versionTag(event.Version(ans.accepted.Version)))
	if !o.Position.IsZero() {
		h.Set("Cqrs-Position", event.FormatPositions(through))
	}
	if o.Replayed {
		h.Set("Idempotent-Replayed", "true")
	}
	if prefer.async {
		h.Set("Preference-Applied", "respond-async")
	}

	return c.writeJSON(status, ans.accepted)
}

// publishOnly answers as soon as the command is durable.
func (a *API) publishOnly(c *call, s submission) error {
	ctx, cancel := context.WithTimeout(c.r.Context(), queryservice.DefaultWait)
	defer cancel()
	if _, err := a.cfg.Commands.Publish(ctx, s.command, s.aggregate.Name, s.contentType, s.body); err != nil {
		return commandProblem(s.command.ID, err)
	}

	return a.pending(c, s)
}

func (a *API) pending(c *call, s submission) error {
	h := c.w.Header()
	h.Set("Location", commandPath(s.aggregate.Plural, s.command.Stream, s.command.ID))
	h.Set("Preference-Applied", "respond-async")
	return c.writeJSON(http.StatusAccepted, Pending{CommandID: s.command.ID})
}

// answer renders an outcome. If the command was accepted, it first waits until the read models that the caller asked
// for have reached the positions.
func (a *API) answer(
	ctx context.Context,
	s submission,
	o event.Outcome,
	waitFor []string,
	through ...event.Position,
) answer {
	state := null
	if s.command.ReturnState {
		state = a.stateOf(ctx, s.aggregate, o)
	}

	ans := a.disclosedAnswer(ctx, o, state)
	if ans.accepted != nil {
		ans.accepted.Streams = a.streamsOf(ctx, o)
		ans.accepted.Behind = a.behind(ctx, through, waitFor)
	} else {
		ans.problem.Streams = a.streamsOf(ctx, o)
	}

	return ans
}

// behind waits for all read models concurrently and returns the names of those that are late or have no Progress.
func (a *API) behind(ctx context.Context, through []event.Position, waitFor []string) []string {
	if through[0].IsZero() {
		return nil
	}

	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		late = map[string]bool{}
	)
	for _, name := range waitFor {
		for _, model := range a.cfg.WaitFor[name] {
			progress := a.cfg.Progress[model]
			wg.Go(func() {
				if progress != nil {
					if _, err := progress.Wait(ctx, through); err == nil {
						return
					}
				}

				mu.Lock()
				defer mu.Unlock()
				late[name] = true
			})
		}
	}

	wg.Wait()
	return slices.DeleteFunc(slices.Clone(waitFor), func(name string) bool { return !late[name] })
}

func (a *API) waitFor(h http.Header) ([]string, error) {
	var out []string
	for _, name := range list(h.Values("Cqrs-Wait-For")) {
		if _, ok := a.cfg.WaitFor[name]; !ok {
			return nil, malformed("Cqrs-Wait-For",
				fmt.Sprintf("%s is not one of %s", clip(name), strings.Join(a.waitNames(), ", ")))
		}

		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}

	return out, nil
}

func (a *API) readCommand(c *call, prefer preferences) (submission, error) {
	t := c.aggregate
	ct, ok := t.Command(c.vars["command"])
	if !ok || !ct.Public {
		return submission{}, unknownCommand(t, c.vars["command"])
	}

	if err := a.service.CheckCommand(c.r.Context(), c.origin(), ct.Type); err != nil {
		return submission{}, err
	}

	key, has, err := one(c.r.Header, "Idempotency-Key")
	if err != nil {
		return submission{}, err
	}
	if has && event.CheckCommandID(key) != nil {
		return submission{}, malformed("Idempotency-Key", "it must be 1 to 64 printable ASCII characters")
	}

	expected, err := expectedVersion(c.r.Header)
	if err != nil {
		return submission{}, err
	}

	data, err := a.readBody(c, a.cfg.MaxBody, "application/json")
	if err != nil {
		return submission{}, err
	}

	s := submission{aggregate: t, path: c.r.URL.EscapedPath()}
	if s.command, err = a.command(c, t, ct, c.stream, key, expected, prefer); err != nil {
		return s, err
	}

	if s.contentType, s.body, err = a.encodeCommand(t, ct, data); err != nil {
		return s, err
	}

	unit, _, err := one(c.r.Header, unitHeader)
	if err != nil {
		return s, err
	}

	if err := a.assign(c.r.Context(), &s, unitHeader, unit); err != nil {
		return s, err
	}

	return s, a.sign(c, &s)
}

// sign signs a command for the request's principal. Nothing may change the command afterwards.
func (a *API) sign(c *call, s *submission) error {
	who := principal.FromContext(c.r.Context())
	if a.cfg.Signer == nil || who.Kind == principal.Anonymous {
		return nil
	}

	signer := *a.cfg.Signer
	signer.As = who
	return signer.Sign(&s.command, s.contentType, s.body)
}

func (a *API) command(
	c *call,
	t *aggregates.Type,
	ct aggregates.Command,
	id event.StreamID,
	key string,
	expected *event.Version,
	prefer preferences,
) (event.Command, error) {
	if key == "" {
		key = producer.NewCommandID()
	}

	tenant, err := t.Tenant(c.r.Context())
	return event.Command{
		ID:              key,
		Type:            ct.Type,
		Tenant:          tenant,
		Boundary:        t.Boundary,
		Aggregate:       t.Name,
		Stream:          id,
		ExpectedVersion: expected,
		CorrelationID:   c.trace.RequestID,
		TraceParent:     c.trace.Parent,
		ReturnState:     !prefer.minimal,
	}, err
}

// encodeCommand parses a JSON body. It is encoded again as protobuf, so that a command has the same bytes however
// its JSON was formatted.
func (a *API) encodeCommand(
	t *aggregates.Type,
	ct aggregates.Command,
	data []byte,
) (contentType string, body []byte, err error) {
	decoded, err := t.Codec.DecodeCommand(ct.Type, schemas.ContentTypeJSON, data)
	switch {
	case errors.Is(err, event.ErrMalformed):
		return "", nil, unreadable(err)
	case err != nil:
		return "", nil, err
	}

	if a.cfg.Check != nil {
		if f := a.cfg.Check(t, decoded); f != nil {
			return "", nil, malformed(f.Field, f.Message)
		}
	}

	body, err = schemas.Marshal(decoded.(proto.Message))
	if err == nil && len(body) > maxRecord {
		err = tooLarge(maxRecord)
	}

	return schemas.ContentTypeProtobuf, body, err
}

// maxRecord is the largest body that fits, with its headers, into a record under Kafka's default limits.
const maxRecord = 960_000

// readBody reads a body with one of the content types. An empty body may have any.
func (a *API) readBody(c *call, most int64, want ...string) ([]byte, error) {
	if c.r.ContentLength > most {
		return nil, tooLarge(most)
	}

	if e := c.r.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return nil, problem(codeMediaType, "The body is encoded as "+clip(e)+"; it must not be compressed.")
	}

	if err := a.reserveMemory(c, c.r.ContentLength, most); err != nil {
		return nil, err
	}

	data, err := io.ReadAll(http.MaxBytesReader(c.conn, c.r.Body, most))
	if err != nil {
		// by a gateway in this process, which counts the lines of batches
		if refused, ok := errors.AsType[*httpproblem.Problem](err); ok {
			return nil, problem(refused.Code, refused.Detail).with("Retry-After", "1")
		}

		if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return nil, tooLarge(large.Limit)
		}

		return nil, problem(codeMalformed, "The body could not be read completely.")
	}

	if len(data) == 0 {
		return data, nil
	}

	return data, checkMediaType(c.r.Header, want)
}

func checkMediaType(h http.Header, want []string) error {
	given, has, err := one(h, "Content-Type")
	if err != nil || !has {
		return err
	}

	base, params, err := mime.ParseMediaType(given)
	if err != nil || !slices.Contains(want, base) {
		return problem(codeMediaType, "The body's content type is "+clip(given)+"; it must be "+want[0]+".").
			with("Accept", want[0])
	}

	if charset := params["charset"]; charset != "" && !strings.EqualFold(charset, "utf-8") {
		return problem(codeMediaType, "The body's charset is "+clip(charset)+"; it must be utf-8.").with("Accept",
			want[0])
	}

	return nil
}

func tooLarge(most int64) *Problem {
	return problem(codeTooLarge, fmt.Sprintf("The body is larger than the limit of %d bytes.", most))
}

func unknownCommand(t *aggregates.Type, name string) *Problem {
	var names []string
	for _, ct := range t.Commands {
		if ct.Public {
			names = append(names, ct.Name)
		}
	}

	if len(names) == 0 {
		return problem(codeUnknownCommand, t.Plural+" have no public commands.")
	}

	return problem(codeUnknownCommand,
		t.Plural+" have no command "+clip(name)+"; they have "+strings.Join(names, ", ")+".")
}

// commandProblem distinguishes a command that was not published from one whose outcome did not arrive in time.
func commandProblem(id string, err error) error {
	var p *Problem
	err = event.OneCategory(err)
	switch {
	case errors.Is(err, event.ErrOutcomeUnknown):
		p = problem(codeUnknownOutcome,
			"The command was sent, but there is no outcome yet. Send it again with the same Idempotency-Key.")
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, context.DeadlineExceeded), errors.Is(err,
		context.Canceled):
		p = problem(codeUnavailable, "The command was not published. Send it again.").with("Retry-After", "1")
	default:
		return err
	}

	p.CommandID = id
	return &causedProblem{Problem: p, cause: err}
}

// causedProblem is a Problem with a cause, which only the log shows.
type causedProblem struct {
	*Problem
	cause error
}

func (p *causedProblem) Error() string   { return p.Problem.Error() + ": " + p.cause.Error() }
func (p *causedProblem) Unwrap() []error { return []error{p.Problem, p.cause} }
