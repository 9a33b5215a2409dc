package httpapi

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
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/transport"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/reads"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// submission is a command that is ready to be published.
type submission struct {
	aggregate   *aggregates.Type
	command     wire.Command
	contentType string
	body        []byte
	// path is the URL path for sending this command by itself. Problems in a batch report it as their instance.
	path string
	// hasKey is true if the sender has chosen the command's ID.
	hasKey bool
}

// send is POST /v1/{aggregates}/{id}/{command}. It publishes one command and responds with its outcome. With
// "Prefer: respond-async", it may respond before there is an outcome.
func (h *Handler) send(call *api.Call) error {
	prefer, err := api.ParsePreferences(call.Request.Header)
	if err != nil {
		return err
	}

	sub, err := h.readCommand(call, prefer)
	if err != nil {
		return err
	}

	waitFor, err := h.parseWaitFor(call.Request.Header)
	if err != nil {
		return err
	}

	until, err := h.parseAwait(call)
	if err != nil {
		return err
	}
	// Only a caller who waits gets the message of a rejection by the preparation.
	if prefer.Async && !prefer.HasWait && sub.command.Rejection == nil {
		return h.publishOnly(call, sub)
	}

	ctx, cancel := context.WithTimeout(call.Request.Context(), prefer.Timeout())
	defer cancel()
	var outcome, last wire.Outcome // last is the outcome that ended the wait for Cqrs-Await
	if until == nil {
		outcome, err = h.cfg.Commands.Do(ctx, sub.command, sub.aggregate.Name, sub.contentType, sub.body)
	} else {
		outcome, last, err = h.cfg.Commands.Await(ctx, sub.command, sub.aggregate.Name, sub.contentType, sub.body,
			*until)
	}

	pending, isPending := errors.AsType[transport.PendingError](err)
	if prefer.Async && isPending && call.Request.Context().Err() == nil {
		return h.writePending(call, sub, pending.Offset)
	}

	status := http.StatusOK
	if err != nil && outcome.Kind == event.Accepted {
		status = http.StatusAccepted // the command was accepted, and only the awaited event is late
	} else if err != nil {
		return commandProblem(sub.command.ID, err)
	}

	positions := []event.Position{outcome.SenderPosition()}
	if !last.Position.IsZero() && last.SenderPosition() != positions[0] {
		positions = append(positions, last.SenderPosition())
	}

	// A wait may use up ctx, so the response is rendered without that deadline. Each lookup has its own timeout.
	renderCtx := call.Request.Context()
	resp := h.buildResponse(renderCtx, sub, outcome)
	if resp.problem != nil {
		return resp.problem
	}

	resp.accepted.Behind = h.waitForModels(ctx, waitFor, outcome, last)
	if last.Kind != 0 { // the wait for Cqrs-Await has ended with an outcome
		if err := h.addAwaited(renderCtx, sub, resp.accepted, last, until.Events); err != nil {
			return err
		}
	}

	header := call.Writer.Header()
	header.Set("ETag", api.VersionTag(event.Version(resp.accepted.Version)))
	if !outcome.Position.IsZero() {
		header.Set("Cqrs-Position", wire.FormatPositions(positions))
	}
	if outcome.Replayed {
		header.Set("Idempotent-Replayed", "true")
	}
	if prefer.Async {
		header.Set("Preference-Applied", "respond-async")
	}

	return call.WriteJSON(status, resp.accepted)
}

// publishOnly responds as soon as the command is durable.
func (h *Handler) publishOnly(c *api.Call, s submission) error {
	ctx, cancel := context.WithTimeout(c.Request.Context(), reads.DefaultWait)
	defer cancel()
	receipt, err := h.cfg.Commands.Publish(ctx, s.command, s.aggregate.Name, s.contentType, s.body)
	if err != nil {
		return commandProblem(s.command.ID, err)
	}

	return h.writePending(c, s, receipt.Offset)
}

// writePending responds with 202 and the location of the future outcome. offset is that of the command's record.
func (h *Handler) writePending(c *api.Call, s submission, offset int64) error {
	location := commandPath(s.aggregate.Plural, s.command.Stream, s.command.ID)
	if api.MayBeRetry(c.Request) { // The ID alone could lead to a different command that has used the key.
		location += "?offset=" + strconv.FormatInt(offset, 10)
	}

	header := c.Writer.Header()
	header.Set("Location", location)
	header.Set("Preference-Applied", "respond-async")
	return c.WriteJSON(http.StatusAccepted, api.Pending{CommandID: s.command.ID})
}

// buildResponse renders an outcome. It reads from the history what the outcome lacks, such as a large state.
func (h *Handler) buildResponse(ctx context.Context, sub submission, outcome wire.Outcome) response {
	state := api.Null
	if sub.command.ReturnState {
		state = h.stateOf(ctx, sub.aggregate, outcome)
	}

	if !sub.command.AllStates {
		outcome = outcome.WithoutOtherStates(func(stream event.Address) bool {
			return h.guard.CanReadInEveryState(ctx, stream)
		})
	}

	resp := h.disclosedResponse(ctx, outcome, state)
	if resp.accepted != nil {
		resp.accepted.Streams = h.otherStreams(ctx, outcome)
	} else {
		resp.problem.Streams = h.otherStreams(ctx, outcome)
	}

	return resp
}

// waitForModels waits for all read models concurrently. It returns the names in waitFor whose read models are late,
// have dead-lettered an event of the commands, or have no Progress.
func (h *Handler) waitForModels(ctx context.Context, waitFor []string, outcomes ...wire.Outcome) []string {
	if len(waitFor) == 0 || outcomes[0].Position.IsZero() {
		return nil
	}

	var positions, writes []event.Position
	for _, outcome := range outcomes {
		if !outcome.Position.IsZero() && !slices.Contains(positions, outcome.Position) {
			positions = append(positions, outcome.Position)
		}
		if len(outcome.Events) > 0 { // Otherwise, the position is that of another command.
			writes = append(writes, outcome.SenderPosition())
		}
	}

	var (
		wg   sync.WaitGroup
		mu   sync.Mutex
		late = map[string]bool{}
	)
	for _, name := range waitFor {
		for _, model := range h.service.WaitFor()[name] {
			progress := h.service.Progress()[model]
			wg.Go(func() {
				if progress != nil && waitUntilVisible(ctx, progress, positions) == nil &&
					h.service.CheckApplied(ctx, readstore.Model{Name: model}, writes) == nil {
					return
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

// waitUntilVisible waits until later queries see the positions. A caller who uses Cqrs-Wait-For does not name the
// positions in these queries.
func waitUntilVisible(ctx context.Context, progress readstore.Progress, positions []event.Position) error {
	if withFallback, ok := progress.(readstore.ProgressWithFallback); ok {
		return withFallback.WaitUntilVisible(ctx, positions)
	}

	_, err := progress.Wait(ctx, positions)
	return err
}

// parseWaitFor returns the names in the header Cqrs-Wait-For, without duplicates.
func (h *Handler) parseWaitFor(header http.Header) ([]string, error) {
	var out []string
	for _, name := range api.SplitList(header.Values("Cqrs-Wait-For")) {
		if _, ok := h.service.WaitFor()[name]; !ok {
			known := slices.Sorted(maps.Keys(h.service.WaitFor()))
			return nil, api.Malformed("Cqrs-Wait-For",
				fmt.Sprintf("%s is not one of %s", reads.Quote(name), strings.Join(known, ", ")))
		}

		if !slices.Contains(out, name) {
			out = append(out, name)
		}
	}

	return out, nil
}

// readCommand checks the caller's permission, and turns the request into a submission.
func (h *Handler) readCommand(call *api.Call, prefer api.Preferences) (submission, error) {
	typ := call.Aggregate
	commandType, ok := typ.Command(call.Vars["command"])
	if !ok || !commandType.Public {
		return submission{}, unknownCommand(typ, call.Vars["command"])
	}

	if err := h.guard.CheckCommand(call.Request.Context(), call.Origin(), commandType.Type); err != nil {
		return submission{}, err
	}

	key, hasKey, err := api.SingleHeader(call.Request.Header, "Idempotency-Key")
	if err != nil {
		return submission{}, err
	}

	key = commandIDOf(key)
	if err := checkKey("Idempotency-Key", key); hasKey && err != nil {
		return submission{}, err
	}

	expected, err := expectedVersion(call.Request.Header)
	if err != nil {
		return submission{}, err
	}

	metadata, err := parseMetadata(call.Request.Header)
	if err != nil {
		return submission{}, err
	}

	sub := submission{aggregate: typ, path: call.Request.URL.EscapedPath(), hasKey: hasKey}
	sub.command, err = h.newCommand(call, typ, commandType, call.Stream, key, expected, prefer)
	if err != nil {
		return sub, err
	}

	if !prefer.Async { // The body is still unread, so a refusal takes little time from the other commands.
		err := h.cfg.Commands.Admit(call.Request.Context(), &sub.command, prefer.Timeout(), call.Request.ContentLength)
		if err != nil {
			return sub, commandProblem(sub.command.ID, err)
		}
	}

	data, err := h.readBody(call, h.cfg.MaxBody, "application/json")
	if err != nil {
		return submission{}, err
	}

	release, err := h.reserveDecoding(call, data)
	if err != nil {
		return submission{}, err
	}
	defer release()

	if err := sub.setMetadata(call.Request.Context(), api.MetadataHeader, metadata); err != nil {
		return sub, err
	}

	sub.contentType, sub.body, err = h.encodeCommand(call, typ, commandType, data)
	if err != nil {
		return sub, err
	}

	unit, _, err := api.SingleHeader(call.Request.Header, api.UnitHeader)
	if err != nil {
		return sub, err
	}

	if err := h.prepare(call.Request.Context(), &sub); err != nil {
		return sub, err
	}

	if err := h.assign(call.Request.Context(), &sub, api.UnitHeader, unit); err != nil {
		return sub, err
	}

	return sub, h.sign(call, &sub)
}

// commandIDOf returns the command ID for an idempotency key. That is the key as it was sent (see wire.UnquoteKey),
// unless it is too long with its quotes. No command can have such an ID, so the bare spelling is the only one.
func commandIDOf(key string) string {
	if bare, ok := wire.UnquoteKey(key); ok && len(key) > wire.MaxCommandID {
		return bare
	}

	return key
}

// checkKey returns a problem about a header or a field unless a client may choose an idempotency key.
func checkKey(name, key string) error {
	if wire.CheckCommandID(key) != nil {
		return api.MalformedKey(name, "it must be 1 to 64 printable ASCII characters")
	}
	if wire.IsPermanentID(key) {
		return api.MalformedKey(name,
			"it must not begin with "+reads.Quote(wire.PermanentPrefix)+", which is reserved")
	}

	return nil
}

// sign signs a command for the request's principal. Nothing may change the command afterwards.
func (h *Handler) sign(call *api.Call, s *submission) error {
	caller := principal.FromContext(call.Request.Context())
	nothingToProve := caller.Kind == principal.Anonymous && s.command.Prepared == ""
	if h.cfg.Signer == nil || nothingToProve {
		return nil
	}

	signer := *h.cfg.Signer
	signer.As = caller
	return signer.Sign(&s.command, s.contentType, s.body)
}

// newCommand returns a command without its body. If commandID is empty, it generates an ID. The only error is about the
// tenant. newCommand then still returns the command, so that the problem can contain the command's ID.
func (h *Handler) newCommand(
	call *api.Call,
	typ *aggregates.Type,
	commandType aggregates.Command,
	stream event.StreamID,
	commandID string,
	expected *event.Version,
	prefer api.Preferences,
) (wire.Command, error) {
	if commandID == "" {
		commandID = transport.NewCommandID()
	}

	tenant, err := typ.Tenant(call.Request.Context())
	return wire.Command{
		ID:              commandID,
		Type:            commandType.Type,
		Tenant:          tenant,
		Boundary:        typ.Boundary,
		Keyed:           typ.Keyed,
		Aggregate:       typ.Name,
		Stream:          stream,
		ExpectedVersion: expected,
		CorrelationID:   call.Trace.RequestID,
		TraceParent:     call.Trace.Parent,
		ReturnState:     !prefer.Minimal,
		AllStates:       prefer.AllStates,
	}, err
}

// encodeCommand parses a JSON body. It encodes the body again as protobuf, so that the bytes of a command do not depend
// on the formatting of its JSON.
func (h *Handler) encodeCommand(
	call *api.Call,
	typ *aggregates.Type,
	commandType aggregates.Command,
	data []byte,
) (contentType string, body []byte, err error) {
	decoded, err := typ.Codec.DecodeCommand(commandType.Type, codec.ContentTypeJSON, data)
	if err == nil {
		err = codec.CheckIntegers(codec.ContentTypeJSON, data, decoded.(proto.Message))
	}

	switch {
	case errors.Is(err, event.ErrMalformed):
		return "", nil, api.Unreadable(err)
	case err != nil:
		return "", nil, err
	}

	if h.cfg.Check != nil {
		if invalid := h.cfg.Check(typ, decoded); invalid != nil {
			return "", nil, api.Malformed(invalid.Field, invalid.Message)
		}
	}

	body, err = codec.Marshal(decoded.(proto.Message))
	if err != nil {
		return "", nil, err
	}
	if len(body) > h.cfg.MaxCommand {
		return "", nil, api.TooLarge(int64(h.cfg.MaxCommand))
	}

	if err := h.limitSubjects(call, decoded.(proto.Message)); err != nil {
		return "", nil, err
	}

	return codec.ContentTypeProtobuf, body, nil
}

// readBody reads a body of at most limit bytes, which must have one of the media types. An empty body may have any
// type.
func (h *Handler) readBody(call *api.Call, limit int64, mediaTypes ...string) ([]byte, error) {
	if call.Request.ContentLength > limit {
		return nil, api.TooLarge(limit)
	}

	encoding := call.Request.Header.Get("Content-Encoding")
	if encoding != "" && !strings.EqualFold(encoding, "identity") {
		return nil, api.NewProblem(api.CodeMediaType,
			"The body is encoded as "+reads.Quote(encoding)+"; it must not be compressed.")
	}

	if err := h.reserveMemory(call, call.Request.ContentLength, limit); err != nil {
		return nil, err
	}

	data, err := io.ReadAll(http.MaxBytesReader(call.Conn, call.Request.Body, limit))
	if err != nil {
		// A gateway in this process counts the lines of batches, and fails the read if they exceed the rate limit.
		if rejection, ok := errors.AsType[*api.Problem](err); ok {
			return nil, api.NewProblem(rejection.Code, rejection.Detail).With("Retry-After", "1")
		}

		if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
			return nil, api.TooLarge(tooLarge.Limit)
		}

		return nil, api.NewProblem(api.CodeMalformed, "The body could not be read completely.")
	}

	if len(data) == 0 {
		return data, nil
	}

	return data, checkMediaType(call.Request.Header, mediaTypes)
}

// checkMediaType returns a problem unless the Content-Type is absent, or is an allowed type in UTF-8. The problem
// recommends the first allowed type.
func checkMediaType(header http.Header, allowed []string) error {
	given, hasHeader, err := api.SingleHeader(header, "Content-Type")
	if err != nil || !hasHeader {
		return err
	}

	mediaType, params, err := mime.ParseMediaType(given)
	if err != nil || !slices.Contains(allowed, mediaType) {
		return api.NewProblem(api.CodeMediaType,
			"The body's content type is "+reads.Quote(given)+"; it must be "+allowed[0]+".").
			With("Accept", allowed[0])
	}

	if charset := params["charset"]; charset != "" && !strings.EqualFold(charset, "utf-8") {
		detail := "The body's charset is " + reads.Quote(charset) + "; it must be utf-8."
		return api.NewProblem(api.CodeMediaType, detail).With("Accept", allowed[0])
	}

	return nil
}

// unknownCommand returns the problem for a command that is unknown or not public. It lists the public commands.
func unknownCommand(typ *aggregates.Type, name string) *api.Problem {
	var names []string
	for _, command := range typ.Commands {
		if command.Public {
			names = append(names, command.Name)
		}
	}

	if len(names) == 0 {
		return api.NewProblem(api.CodeUnknownCommand, typ.Plural+" have no public commands.")
	}

	return api.NewProblem(api.CodeUnknownCommand,
		typ.Plural+" have no command "+reads.Quote(name)+"; they have "+strings.Join(names, ", ")+".")
}

// commandProblem converts an error from publishing into a problem with the command's ID. The problem shows whether the
// command was not published, or whether its outcome did not arrive in time. Other errors get no problem here.
func commandProblem(id string, err error) error {
	var problem *api.Problem
	overload, isOverloaded := errors.AsType[*transport.OverloadError](err)
	err = wire.OneCategory(err)
	switch {
	case isOverloaded:
		problem = api.NewProblem(api.CodeUnavailable,
			"The server is overloaded, so the command was not published. Send it again later, or with "+
				"Prefer: respond-async.").With("Retry-After", retryAfter(overload))
	case errors.Is(err, event.ErrOutcomeUnknown):
		problem = api.NewProblem(api.CodeUnknownOutcome,
			"The command was sent, but there is no outcome yet. Send it again with its commandId as the "+
				"Idempotency-Key.")
	case api.IsUnavailable(err):
		problem = api.NewProblem(api.CodeUnavailable, "The command was not published. Send it again.").
			With("Retry-After", "1")
	default:
		return err
	}

	problem.CommandID = id
	return problem.Because(err)
}

// retryAfter returns the seconds after which the backlog would be short enough, unless it grows again.
func retryAfter(overload *transport.OverloadError) string {
	return strconv.Itoa(int(min(overload.Excess, reads.MaxWait).Seconds()) + 1)
}

// expectedVersion reads the headers If-Match and If-None-Match of a command. It returns nil if both are absent.
func expectedVersion(header http.Header) (*event.Version, error) {
	match, hasMatch, err := api.SingleHeader(header, "If-Match")
	if err != nil {
		return nil, err
	}

	noneMatch, hasNoneMatch, err := api.SingleHeader(header, "If-None-Match")
	switch {
	case err != nil:
		return nil, err
	case hasMatch && hasNoneMatch:
		return nil, api.Malformed("If-Match", "it cannot be given together with If-None-Match")
	case hasNoneMatch && noneMatch != "*":
		return nil, api.Malformed("If-None-Match", `it must be *, which means that the aggregate must not exist`)
	case hasNoneMatch:
		return new(event.Version(0)), nil
	case !hasMatch:
		return nil, nil
	}

	isQuoted := len(match) > 2 && match[0] == '"' && match[len(match)-1] == '"'
	if isQuoted {
		if v, ok := api.ParseNatural(match[1 : len(match)-1]); ok {
			return new(event.Version(v)), nil
		}
	}

	return nil, api.Malformed("If-Match", `it must be a version in quotes, such as "7"`)
}

// commandPath returns the path of a command's outcome.
func commandPath(plural string, stream event.StreamID, commandID string) string {
	return "/v1/" + plural + "/" + url.PathEscape(string(stream)) + "/commands/" + url.PathEscape(commandID)
}
