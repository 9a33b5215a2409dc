package commandapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/http/api/apicore"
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

// Send is POST /v1/{aggregates}/{id}/{command}.
func (h *Handler) Send(c *apicore.Call) error {
	prefer, err := apicore.ParsePreferences(c.Request.Header)
	if err != nil {
		return err
	}

	s, err := h.readCommand(c, prefer)
	if err != nil {
		return err
	}

	waitFor, err := h.waitFor(c.Request.Header)
	if err != nil {
		return err
	}

	until, err := h.until(c)
	if err != nil {
		return err
	}
	if prefer.Async && !prefer.HasWait {
		return h.publishOnly(c, s)
	}

	ctx, cancel := context.WithTimeout(c.Request.Context(), prefer.Timeout())
	defer cancel()
	var o, last event.Outcome
	if until == nil {
		o, err = h.cfg.Commands.Do(ctx, s.command, s.aggregate.Name, s.contentType, s.body)
	} else {
		o, last, err = h.cfg.Commands.Await(ctx, s.command, s.aggregate.Name, s.contentType, s.body, *until)
	}

	if prefer.Async && errors.Is(err, producer.ErrPending) && c.Request.Context().Err() == nil {
		return h.pending(c, s)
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

	ans := h.answer(ctx, s, o, waitFor, through...)
	if ans.problem != nil {
		return ans.problem
	}

	if last.Kind != 0 {
		if err := h.followed(ctx, s, ans.accepted, last, until.Events); err != nil {
			return err
		}
	}

	header := c.Writer.Header()
	header.Set("ETag", apicore.VersionTag(event.Version(ans.accepted.Version)))
	if !o.Position.IsZero() {
		header.Set("Cqrs-Position", event.FormatPositions(through))
	}
	if o.Replayed {
		header.Set("Idempotent-Replayed", "true")
	}
	if prefer.Async {
		header.Set("Preference-Applied", "respond-async")
	}

	return c.WriteJSON(status, ans.accepted)
}

// publishOnly answers as soon as the command is durable.
func (h *Handler) publishOnly(c *apicore.Call, s submission) error {
	ctx, cancel := context.WithTimeout(c.Request.Context(), queryservice.DefaultWait)
	defer cancel()
	if _, err := h.cfg.Commands.Publish(ctx, s.command, s.aggregate.Name, s.contentType, s.body); err != nil {
		return commandProblem(s.command.ID, err)
	}

	return h.pending(c, s)
}

func (h *Handler) pending(c *apicore.Call, s submission) error {
	header := c.Writer.Header()
	header.Set("Location", commandPath(s.aggregate.Plural, s.command.Stream, s.command.ID))
	header.Set("Preference-Applied", "respond-async")
	return c.WriteJSON(http.StatusAccepted, Pending{CommandID: s.command.ID})
}

// answer renders an outcome. If the command was accepted, it first waits until the read models that the caller asked
// for have reached the positions.
func (h *Handler) answer(
	ctx context.Context,
	s submission,
	o event.Outcome,
	waitFor []string,
	through ...event.Position,
) answer {
	state := apicore.Null
	if s.command.ReturnState {
		state = h.StateOf(ctx, s.aggregate, o)
	}

	ans := h.disclosedAnswer(ctx, o, state)
	if ans.accepted != nil {
		ans.accepted.Streams = h.streamsOf(ctx, o)
		ans.accepted.Behind = h.behind(ctx, through, waitFor)
	} else {
		ans.problem.Streams = h.streamsOf(ctx, o)
	}

	return ans
}

// behind waits for all read models concurrently and returns the names of those that are late or have no Progress.
func (h *Handler) behind(ctx context.Context, through []event.Position, waitFor []string) []string {
	if through[0].IsZero() {
		return nil
	}

	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		late = map[string]bool{}
	)
	for _, name := range waitFor {
		for _, model := range h.cfg.WaitFor[name] {
			progress := h.cfg.Progress[model]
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

func (h *Handler) waitFor(header http.Header) ([]string, error) {
	var out []string
	for _, name := range apicore.SplitList(header.Values("Cqrs-Wait-For")) {
		if _, ok := h.cfg.WaitFor[name]; !ok {
			return nil, apicore.Malformed("Cqrs-Wait-For",
				fmt.Sprintf("%s is not one of %s", queryservice.Quote(name), strings.Join(h.waitNames(), ", ")))
		}

		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}

	return out, nil
}

func (h *Handler) readCommand(c *apicore.Call, prefer apicore.Preferences) (submission, error) {
	t := c.Aggregate
	ct, ok := t.Command(c.Vars["command"])
	if !ok || !ct.Public {
		return submission{}, unknownCommand(t, c.Vars["command"])
	}

	if err := h.service.CheckCommand(c.Request.Context(), c.Origin(), ct.Type); err != nil {
		return submission{}, err
	}

	key, has, err := apicore.SingleHeader(c.Request.Header, "Idempotency-Key")
	if err != nil {
		return submission{}, err
	}
	if has && event.CheckCommandID(key) != nil {
		return submission{}, apicore.Malformed("Idempotency-Key", "it must be 1 to 64 printable ASCII characters")
	}

	expected, err := expectedVersion(c.Request.Header)
	if err != nil {
		return submission{}, err
	}

	data, err := h.readBody(c, h.cfg.MaxBody, "application/json")
	if err != nil {
		return submission{}, err
	}

	s := submission{aggregate: t, path: c.Request.URL.EscapedPath()}
	if s.command, err = h.command(c, t, ct, c.Stream, key, expected, prefer); err != nil {
		return s, err
	}

	if s.contentType, s.body, err = h.encodeCommand(t, ct, data); err != nil {
		return s, err
	}

	unit, _, err := apicore.SingleHeader(c.Request.Header, UnitHeader)
	if err != nil {
		return s, err
	}

	if err := h.assign(c.Request.Context(), &s, UnitHeader, unit); err != nil {
		return s, err
	}

	return s, h.sign(c, &s)
}

// sign signs a command for the request's principal. Nothing may change the command afterwards.
func (h *Handler) sign(c *apicore.Call, s *submission) error {
	who := principal.FromContext(c.Request.Context())
	if h.cfg.Signer == nil || who.Kind == principal.Anonymous {
		return nil
	}

	signer := *h.cfg.Signer
	signer.As = who
	return signer.Sign(&s.command, s.contentType, s.body)
}

func (h *Handler) command(
	c *apicore.Call,
	t *aggregates.Type,
	ct aggregates.Command,
	id event.StreamID,
	key string,
	expected *event.Version,
	prefer apicore.Preferences,
) (event.Command, error) {
	if key == "" {
		key = producer.NewCommandID()
	}

	tenant, err := t.Tenant(c.Request.Context())
	return event.Command{
		ID:              key,
		Type:            ct.Type,
		Tenant:          tenant,
		Boundary:        t.Boundary,
		Aggregate:       t.Name,
		Stream:          id,
		ExpectedVersion: expected,
		CorrelationID:   c.Trace.RequestID,
		TraceParent:     c.Trace.Parent,
		ReturnState:     !prefer.Minimal,
	}, err
}

// encodeCommand parses a JSON body. It is encoded again as protobuf, so that a command has the same bytes however
// its JSON was formatted.
func (h *Handler) encodeCommand(
	t *aggregates.Type,
	ct aggregates.Command,
	data []byte,
) (contentType string, body []byte, err error) {
	decoded, err := t.Codec.DecodeCommand(ct.Type, schemas.ContentTypeJSON, data)
	switch {
	case errors.Is(err, event.ErrMalformed):
		return "", nil, apicore.Unreadable(err)
	case err != nil:
		return "", nil, err
	}

	if h.cfg.Check != nil {
		if f := h.cfg.Check(t, decoded); f != nil {
			return "", nil, apicore.Malformed(f.Field, f.Message)
		}
	}

	body, err = schemas.Marshal(decoded.(proto.Message))
	if err == nil && len(body) > maxRecord {
		err = apicore.TooLarge(maxRecord)
	}

	return schemas.ContentTypeProtobuf, body, err
}

// maxRecord is the largest body that fits, with its headers, into a record under Kafka's default limits.
const maxRecord = 960_000

// readBody reads a body with one of the content types. An empty body may have any.
func (h *Handler) readBody(c *apicore.Call, most int64, want ...string) ([]byte, error) {
	if c.Request.ContentLength > most {
		return nil, apicore.TooLarge(most)
	}

	if e := c.Request.Header.Get("Content-Encoding"); e != "" && !strings.EqualFold(e, "identity") {
		return nil, apicore.NewProblem(apicore.CodeMediaType,
			"The body is encoded as "+queryservice.Quote(e)+"; it must not be compressed.")
	}

	if err := h.reserveMemory(c, c.Request.ContentLength, most); err != nil {
		return nil, err
	}

	data, err := io.ReadAll(http.MaxBytesReader(c.Conn, c.Request.Body, most))
	if err != nil {
		// by a gateway in this process, which counts the lines of batches
		if refused, ok := errors.AsType[*httpproblem.Problem](err); ok {
			return nil, apicore.NewProblem(refused.Code, refused.Detail).WithHeader("Retry-After", "1")
		}

		if large, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return nil, apicore.TooLarge(large.Limit)
		}

		return nil, apicore.NewProblem(apicore.CodeMalformed, "The body could not be read completely.")
	}

	if len(data) == 0 {
		return data, nil
	}

	return data, checkMediaType(c.Request.Header, want)
}

func checkMediaType(h http.Header, want []string) error {
	given, has, err := apicore.SingleHeader(h, "Content-Type")
	if err != nil || !has {
		return err
	}

	base, params, err := mime.ParseMediaType(given)
	if err != nil || !slices.Contains(want, base) {
		return apicore.NewProblem(apicore.CodeMediaType,
			"The body's content type is "+queryservice.Quote(given)+"; it must be "+want[0]+".").
			WithHeader("Accept", want[0])
	}

	if charset := params["charset"]; charset != "" && !strings.EqualFold(charset, "utf-8") {
		return apicore.NewProblem(apicore.CodeMediaType,
			"The body's charset is "+queryservice.Quote(charset)+"; it must be utf-8.").WithHeader("Accept",
			want[0])
	}

	return nil
}

func unknownCommand(t *aggregates.Type, name string) *apicore.Problem {
	var names []string
	for _, ct := range t.Commands {
		if ct.Public {
			names = append(names, ct.Name)
		}
	}

	if len(names) == 0 {
		return apicore.NewProblem(apicore.CodeUnknownCommand, t.Plural+" have no public commands.")
	}

	return apicore.NewProblem(apicore.CodeUnknownCommand,
		t.Plural+" have no command "+queryservice.Quote(name)+"; they have "+strings.Join(names, ", ")+".")
}

// commandProblem distinguishes a command that was not published from one whose outcome did not arrive in time.
func commandProblem(id string, err error) error {
	var p *apicore.Problem
	err = event.OneCategory(err)
	switch {
	case errors.Is(err, event.ErrOutcomeUnknown):
		p = apicore.NewProblem(apicore.CodeUnknownOutcome,
			"The command was sent, but there is no outcome yet. Send it again with the same Idempotency-Key.")
	case errors.Is(err, event.ErrUnavailable), errors.Is(err, context.DeadlineExceeded), errors.Is(err,
		context.Canceled):
		p = apicore.NewProblem(apicore.CodeUnavailable, "The command was not published. Send it again.").
			WithHeader("Retry-After", "1")
	default:
		return err
	}

	p.CommandID = id
	return &apicore.CausedProblem{Problem: p, Cause: err}
}

// expectedVersion reads If-Match and If-None-Match of a command. It is nil without them.
func expectedVersion(h http.Header) (*event.Version, error) {
	match, has, err := apicore.SingleHeader(h, "If-Match")
	if err != nil {
		return nil, err
	}

	none, hasNone, err := apicore.SingleHeader(h, "If-None-Match")
	switch {
	case err != nil:
		return nil, err
	case has && hasNone:
		return nil, apicore.Malformed("If-Match", "it cannot be given together with If-None-Match")
	case hasNone && none != "*":
		return nil, apicore.Malformed("If-None-Match", `it must be *, which means that the aggregate must not exist`)
	case hasNone:
		return new(event.Version(0)), nil
	case !has:
		return nil, nil
	}

	if len(match) > 2 && match[0] == '"' && match[len(match)-1] == '"' {
		if v, ok := apicore.ParseNatural(match[1 : len(match)-1]); ok {
			return new(event.Version(v)), nil
		}
	}

	return nil, apicore.Malformed("If-Match", `it must be a version in quotes, such as "7"`)
}

// commandPath returns the path of a command's outcome.
func commandPath(plural string, stream event.StreamID, commandID string) string {
	return "/v1/" + plural + "/" + url.PathEscape(string(stream)) + "/commands/" + url.PathEscape(commandID)
}

// Pending is the answer to a command that has no outcome yet.
type Pending struct {
	CommandID string `json:"commandId"`
}

func (h *Handler) waitNames() []string {
	return slices.Sorted(maps.Keys(h.cfg.WaitFor))
}
